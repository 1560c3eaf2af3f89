package client

import (
	"cmp"
	"context"
	"net/http"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// Txn executes t atomically and linearizably. If one operation fails, the transaction fails and
// changes nothing. t.Once.Key is the idempotency key; if it is empty, Txn generates one.
// The result has no FailedRevision. Txn rejects a field that it would ignore, and the ranges that DeleteRange rejects.
// If t is read-only, Txn is like View with the default options.
func (c *Client) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	return c.txn(ctx, t, kv.ReadOptions{})
}

// View evaluates the read-only transaction t at one revision, which the result names. Any node
// can serve it, with the options o. ViewFunc runs a function instead, like Badger's View.
func (c *Client) View(ctx context.Context, t kv.Txn, o kv.ReadOptions) (kv.TxnResult, error) {
	if !t.ReadOnly() {
		return kv.TxnResult{}, kv.NotApplied(kv.CodeInvalidArgument, "the transaction has operations that change keys; use Txn")
	}
	return c.txn(ctx, t, o)
}

func (c *Client) txn(ctx context.Context, t kv.Txn, o kv.ReadOptions) (kv.TxnResult, error) {
	body, err := wire.MarshalTxn(t)
	if err := cmp.Or(err, checkTxn(t)); err != nil {
		return kv.TxnResult{}, err
	}
	r := txnRequest(body, o)
	if !t.ReadOnly() {
		r.setTxnOnce(t.Once.Key)
	}
	a, err := c.do(ctx, r)
	if err != nil {
		return kv.TxnResult{Revision: revisionOf(a), Replayed: replayed(a)}, err
	}
	res, err := wire.ParseTxnResult(a.body, &t)
	if err != nil {
		return res, r.unreadable(a, err)
	}
	res.Replayed = replayed(a)
	return res, nil
}

func checkTxn(t kv.Txn) error {
	if t.Patient || t.Once != (kv.Idempotency{Key: t.Once.Key}) {
		return kv.NotApplied(kv.CodeInvalidArgument, "only nodes use Txn.Patient and Txn.Once.Request; leave them out")
	}
	for op := range t.Ops {
		if op.Kind == kv.OpDeleteRange && op.Range.HasEmptyBound() {
			return errEmptyBound()
		}
	}
	return nil
}

// TxnJSON executes a transaction in the JSON form of the HTTP API and returns the API's response.
// idempotencyKey is for transactions that can change a key; if it is empty, TxnJSON generates
// one. o is for read-only transactions.
func (c *Client) TxnJSON(ctx context.Context, body []byte, idempotencyKey string, o kv.ReadOptions) ([]byte, error) {
	r := txnRequest(body, o)
	if !onlyReads(body) {
		r.setTxnOnce(idempotencyKey)
	}
	a, err := c.do(ctx, r)
	if err != nil {
		return nil, err
	}
	return a.body, nil
}

// onlyReads reports whether body is a valid transaction that cannot change a key.
func onlyReads(body []byte) bool {
	limits := kv.ClusterSettings{MaxKeyBytes: kv.MaxKeyBytesBound, MaxValueBytes: kv.MaxValueBytesBound}
	t, err := wire.ParseTxn(body, limits, func(int64) error { return nil })
	return err == nil && t.ReadOnly()
}

// txnRequest returns the request of a read-only transaction.
func txnRequest(body []byte, o kv.ReadOptions) apiCall {
	r := readWith("/v1/txn", o)
	r.method, r.body, r.header = http.MethodPost, body, http.Header{"Content-Type": {"application/json"}}
	return r
}
