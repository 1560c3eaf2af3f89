package httpapi

import (
	"context"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// postTxn serves POST /v1/txn.
func (s *Server) postTxn(ctx context.Context, x *exchange) error {
	if err := x.refuseHeaders("If-Match", "If-None-Match", "Content-Range"); err != nil {
		return err
	}
	if err := x.refuseEncoding(); err != nil {
		return err
	}
	limits := s.cfg.Store.Settings()
	if err := x.checkBody("request", limits.MaxRequestBytes); err != nil {
		return err
	}
	if err := x.grant.Grow(requestWeight); err != nil {
		return err
	}
	body, err := x.readBody("request", limits.MaxRequestBytes)
	if err != nil {
		return err
	}
	if err := x.grant.Grow(int64(len(body))); err != nil { // parsing copies the body
		return err
	}
	t, err := wire.ParseTxn(body, limits, x.grant.Grow)
	if err != nil {
		return err
	}
	x.notes.ops = [2][]kv.Op{t.Then, t.Else}
	if t.ReadOnly() {
		return x.readTxn(ctx, t)
	}
	for _, name := range readParams() {
		if x.params.has(name) {
			return badParam(name, "it is for transactions that only get and range; one that can change a key is always linearizable")
		}
	}
	if redirected, err := x.redirect(ctx); redirected || err != nil {
		return err
	}
	result, err := x.transact(ctx, body, t)
	if err != nil {
		return err
	}
	x.notes.ops = [2][]kv.Op{t.Branch(result.Succeeded)}
	return x.writeResults(&t, &result)
}

// readTxn answers a transaction that cannot change a key. It is a read, and its idempotency key has no effect.
func (x *exchange) readTxn(ctx context.Context, t kv.Txn) error {
	x.write = false
	opts, err := x.params.readOptions()
	if err != nil {
		return err
	}
	result, err := x.session.View(ctx, t, opts, x.admitRead, &x.work)
	if err != nil {
		return err
	}
	x.setRevision(result.Revision)
	return x.writeResults(&t, &result)
}

// writeResults answers with the results of the operations that were executed.
func (x *exchange) writeResults(t *kv.Txn, result *kv.TxnResult) error {
	return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte { return wire.AppendTxnResult(buf, t, result, next) })
}
