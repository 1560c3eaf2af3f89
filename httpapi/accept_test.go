package httpapi_test

import (
	"net/http"
	"strings"
	"testing"
)

func TestAcceptWeightsCount(t *testing.T) {
	t.Parallel()
	const text, json = "text/plain; charset=utf-8", "application/json"
	f := sharedFixture(t)
	f.do(t, http.MethodPut, "/v1/kv/weights", "v", "Content-Type: "+text)
	for target, cases := range map[string]map[string]string{
		"/v1/kv/weights": {
			"*/*":                                           text,
			"image/png":                                     text,
			"application/*":                                 text,
			"application/json, text/plain, */*":             json,
			"APPLICATION/JSON ; Q=0.1":                      json,
			"application/json;q=nonsense, */*":              json,
			"application/json;q=0.000":                      text,
			"text/plain, application/json;q=0.1":            text,
			"application/json;q=0.9, text/*":                text,
			"application/json;q=0.5, */*":                   text,
			"text/plain;q=0.2, application/json;q=0.3, */*": json,
			"text/plain;q=0, */*":                           json,
			"application/*, */*;q=0.1":                      json,
			`text/plain;a=",application/json;b="`:           text,
			"text/html,application/xml;q=0.9,*/*;q=0.8":     text,
			"application/json;q=0.5\ntext/plain":            text,
		},
		"/v1/kv?prefix=weights": {
			"*/*":                               json,
			json + ", " + ndjson:                ndjson,
			json + ", " + ndjson + ";q=0.5":     json,
			json + ";q=0.4," + ndjson + ";q=.5": ndjson,
		},
		"/v1/watch": {
			"*/*":                                  ndjson,
			ndjson + ", " + eventStream + ";q=0.5": ndjson,
			ndjson + ";q=0.5, " + eventStream:      eventStream,
		},
	} {
		for accept, want := range cases {
			w := f.do(t, http.MethodHead, target, "", strings.Split("Accept: "+strings.ReplaceAll(accept, "\n", "\nAccept: "), "\n")...)
			if h := w.Header(); w.Code != http.StatusOK || h.Get("Content-Type") != want || h.Get("Vary") != "Accept" {
				t.Errorf("%s with %q: %d %v, want %s", target, accept, w.Code, h, want)
			}
		}
	}
}

func TestAcceptEncodingWeightsCount(t *testing.T) {
	t.Parallel()
	f := sharedFixture(t)
	for target, cases := range map[string]map[string]string{
		"/v1/snapshot": {
			"*": "", "gzip": "", "zstd;q=0": "", "gzip, zstd": "zstd", "zstd;q=0.5": "zstd",
			"zstd;q=0.5, identity": "", "zstd;q=0.5, *": "", "identity;q=0, *": "zstd",
		},
		"/metrics": {"gzip": "gzip", "gzip;q=0": "", "gzip;q=0.5, identity": "", "gzip, identity;q=0.5": "gzip"},
	} {
		for accept, want := range cases {
			if w := f.do(t, http.MethodHead, target, "", "Accept-Encoding: "+accept); w.Code != http.StatusOK || w.Header().Get("Content-Encoding") != want {
				t.Errorf("%s with %q: %d %v, want %q", target, accept, w.Code, w.Header(), want)
			}
		}
	}
}
