package gate

import (
	"context"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/kv"
)

// Write is a transaction that has passed the gate. Its methods are those of replica.Write.
type Write struct {
	c     *Call
	txn   kv.Txn
	begun replica.Write
}

// Txn is Begin, and then Result.
func (s Session) Txn(ctx context.Context, t kv.Txn) (kv.TxnResult, error) {
	w, err := s.Begin(ctx, t)
	if err != nil {
		return kv.TxnResult{}, err
	}
	return w.Result(ctx)
}

// Begin checks and admits a transaction as a write; read-only ones belong to View. It rounds the TTLs in t up to whole
// milliseconds. Unless Begin fails, the caller must call Result before any other operation of the session.
func (s Session) Begin(ctx context.Context, t kv.Txn) (Write, error) {
	c := s.c
	c.beginOperation(true, "")
	t.Patient = false // only parts may wait, and exceed max_request_bytes
	err := CheckIdempotencyKey(t.Once.Key)
	if err == nil {
		err = s.admitTxnMemory(ctx, t)
	}
	if err != nil {
		return Write{}, c.settle(err)
	}
	return Write{c: c, txn: t, begun: c.ops.Begin(&c.about, t, &c.Trace)}, nil
}

// Stage implements replica.Write.
func (w *Write) Stage() replica.Staged { return w.begun.Stage() }

// Result implements replica.Write. It completes the audit record.
func (w *Write) Result(ctx context.Context) (kv.TxnResult, error) {
	c := w.c
	res, err := w.begun.Result(c.bound(ctx))
	c.Revision, c.Replayed = res.Revision, res.Replayed
	if err == nil && c.record.listed {
		c.ListOps(executed(&w.txn, &res))
	}
	Session{c}.chargeResult(&res)
	c.noteTxn(&w.txn, &res, err != nil)
	return res, c.settle(err)
}
