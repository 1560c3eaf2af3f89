package wire

import (
	"strings"
	"testing"
)

func TestErrorsNameTheLikelyMistake(t *testing.T) {
	for body, want := range map[string]string{
		"{\n\"then\":[],\n}":       "in line 2",
		`{"then":[],}`:             "a comma too many",
		"// note\n{}":              "no comments",
		`{'then':[]}`:              "straight double quotes",
		`{“then”:[]}`:              "straight double quotes",
		`{then:[]}`:                "need double quotes",
		`{"C:\Users":1}`:           "write a backslash",
		"{\"a\nb\":1}":             "write a line end",
		"{\"caf\xe9\":1}":          "as UTF-8",
		`{"if":[{"exists":"no"}]}`: "no quotes around it",

		`{"then":[{"put":  "System.Collections.Hashtable"}]}`: "-Depth",
		`{"if":[{"key":"a","version":"@{eq=1}"}]}`:            "-Depth",
		`{"then":[{"incr":{"key":"a","by":"1"}}]}`:            "no quotes around it",
		`{"then":[{"put":{"key":"a","value":1}}]}`:            "put it in double quotes",
		`{"then":[{"put":{"key":"a","value":{}}}]}`:           "encode it as a string",
	} {
		if _, err := ParseTxn([]byte(body), limits, free); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", body, err, want)
		}
	}
}
