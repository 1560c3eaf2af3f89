package httpapi

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"strconv"

	"github.com/settkv/sett/kv"
)

// A bulk load, and a delete that is not atomic, can be too big for one transaction. They are executed in parts, each in a
// transaction of its own. Each part has an idempotency key, so that it can be retried if its answer is lost.

// deletePageKeys is the number of keys that a delete that is not atomic deletes in one transaction.
const deletePageKeys = 10_000

// newPartKey returns an idempotency key that no client can send, because a header can't contain a NUL byte.
func newPartKey() string { return "\x00" + rand.Text() }

// pageKey returns the idempotency key for a page of a request with the idempotency key key.
func pageKey(key string, page int) string {
	if page == 0 {
		return key
	}
	sum := digest([]byte("page"), []byte(key))
	return "\x00" + base64.RawURLEncoding.EncodeToString(sum[:]) + "." + strconv.Itoa(page)
}

// part executes one part of the request, within the request's timeout.
func (x *exchange) part(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	ctx, cancel := context.WithTimeout(ctx, x.timeout)
	defer cancel()
	t.Patient = true
	x.notes.ops[0] = t.Then
	result, err := x.session.Txn(ctx, t, &x.work)
	if err == nil && len(t.Then) > 0 {
		x.auditPart(result.Revision)
	}
	if x.onceKey == "" && errors.Is(err, kv.ErrOutcomeUnknown) {
		// The store's error advises a retry with the same key, but this client does not know the key.
		err = kv.Unknown(err, "the last batch may have been applied: the leader's answer was lost")
	}
	return result, err
}

// deletePages deletes a range in pages.
func (s *Server) deletePages(x *exchange, r kv.Range) error {
	var total uint64
	replayed := x.onceKey != ""
	request := x.requestHash(nil)
	for page := 0; ; page++ {
		key := newPartKey()
		if x.onceKey != "" {
			key = pageKey(x.onceKey, page)
		}
		res, err := x.part(x.r.Context(), kv.Txn{
			Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: r, Limit: deletePageKeys}},
			Once: kv.Once{Key: key, Request: request},
		})
		switch {
		case err != nil && page > 0:
			return kv.Unknown(err, "%d keys were deleted, and then: %s; repeat the request to delete the rest", total, kv.AsError(err).Msg)
		case err != nil:
			return err
		}
		total += res.Ops[0].Deleted
		replayed = replayed && res.Replayed
		if !res.Ops[0].More {
			x.setRevision(res.Revision)
			x.setReplayed(replayed)
			return x.writeDeleted(total, res.Revision)
		}
		if s.isStopping() {
			return kv.Unknown(nil, "%d keys were deleted, and then this node began to stop; repeat the request at another one to delete the rest", total)
		}
	}
}
