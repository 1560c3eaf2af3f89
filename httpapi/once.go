package httpapi

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
)

const (
	headerIdempotencyKey = "Idempotency-Key"
	headerReplayed       = "Sett-Replayed"
)

// parseOnce parses the Idempotency-Key of a write. Requests that need no such key ignore it.
func (x *exchange) parseOnce() error {
	key, ok, err := singleHeader(x.r.Header, headerIdempotencyKey)
	if ok && key == "" {
		return kv.Errorf(kv.CodeInvalidArgument, "the Idempotency-Key is empty; it has 1 to %d bytes", kv.MaxOnceKeyBytes)
	}
	x.onceKey = key
	return cmp.Or(err, gate.CheckIdempotencyKey(key))
}

// once returns the idempotency key and the hash of the request, or the zero kv.Idempotency if the request has no key.
// The hash covers the parts that decide the request's effect. It leaves out the parameters that may differ between two
// attempts: timeout, timing, redirect and numbered.
func (x *exchange) once(body []byte) kv.Idempotency {
	if x.onceKey == "" {
		return kv.Idempotency{}
	}
	fields := append(make([][]byte, 0, 8), []byte(x.r.Method), []byte(x.call.Path))
	for _, p := range x.params {
		if !slices.Contains(commonParams(), p.name) {
			fields = append(fields, []byte(url.QueryEscape(p.name)+"="+url.QueryEscape(p.value)))
		}
	}
	for _, name := range []string{"Content-Type", "If-Match", "If-None-Match"} {
		fields = append(fields, []byte(name+": "+strings.Trim(strings.Join(x.r.Header.Values(name), ","), " \t")))
	}
	return kv.Idempotency{Key: x.onceKey, Request: gate.Digest(append(fields, body)...)}
}
