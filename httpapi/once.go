package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

const (
	headerIdempotencyKey = "Idempotency-Key"
	headerReplayed       = "Sett-Replayed"
)

// parseOnce parses the Idempotency-Key of a write. Requests that need no such key ignore it.
func (x *exchange) parseOnce() error {
	key, ok, err := singleHeader(x.r.Header, headerIdempotencyKey)
	switch {
	case err != nil || !ok:
		return err
	case key == "" || len(key) > kv.MaxOnceKeyBytes:
		return kv.Errorf(kv.CodeInvalidArgument, "an Idempotency-Key has 1 to %d bytes", kv.MaxOnceKeyBytes)
	}
	x.onceKey = key
	return nil
}

// once returns the idempotency key and the hash of the request, or the zero kv.Once if the request has no key.
func (x *exchange) once(body []byte) kv.Once {
	if x.onceKey == "" {
		return kv.Once{}
	}
	return kv.Once{Key: x.onceKey, Request: x.requestHash(body)}
}

// setReplayed marks the answer as that of an earlier request with the same idempotency key.
func (x *exchange) setReplayed(replayed bool) {
	if replayed {
		x.Header().Set(headerReplayed, "true")
	}
}

// requestHash hashes the parts of the request that decide its effect. It leaves out the parameters that may differ
// between two attempts: timeout, timing and redirect.
func (x *exchange) requestHash(body []byte) [sha256.Size]byte {
	fields := [][]byte{[]byte(x.r.Method), []byte(x.r.URL.EscapedPath())}
	common := commonParams()
	for _, name := range slices.Sorted(maps.Keys(x.params)) {
		if !slices.Contains(common, name) {
			fields = append(fields, []byte(url.QueryEscape(name)+"="+url.QueryEscape(x.params[name])))
		}
	}
	for _, name := range []string{"Content-Type", "If-Match", "If-None-Match"} {
		fields = append(fields, []byte(name+": "+strings.Trim(strings.Join(x.r.Header.Values(name), ","), " \t")))
	}
	return digest(append(fields, body)...)
}

// digest hashes fields together with their lengths, so that two different lists of fields have different hashes.
func digest(fields ...[]byte) [sha256.Size]byte {
	h := sha256.New()
	var n [8]byte
	for _, f := range fields {
		binary.BigEndian.PutUint64(n[:], uint64(len(f)))
		h.Write(n[:])
		h.Write(f)
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// transact executes t under the request's idempotency key. body is the request's body.
func (x *exchange) transact(ctx context.Context, body []byte, t kv.Txn) (kv.TxnResult, error) {
	t.Once = x.once(body)
	result, err := x.session.Txn(budget.With(ctx, &x.hold), t, &x.work)
	if err == nil || result.Revision != 0 {
		x.setRevision(result.Revision)
	}
	x.setReplayed(result.Replayed)
	return result, err
}
