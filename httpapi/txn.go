package httpapi

import (
	"context"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (s *Server) postTxn(ctx context.Context, x *exchange) error {
	if err := x.rejectEncoding(); err != nil {
		return err
	}
	limits := s.gate.Store().Settings()
	body, err := x.readBody("request", limits.MaxRequestBytes, gate.RequestBytes)
	if err != nil {
		return err
	}
	if body, err = x.jsonText(body); err != nil {
		return err
	}
	if err := x.call.Grow(int64(len(body))); err != nil { // parsing copies the body
		return err
	}
	t, err := wire.ParseTxn(body, limits, x.call.Grow)
	if err != nil {
		return err
	}
	x.call.ListOps(t)
	if t.ReadOnly() { // it is a read, and its idempotency key has no effect
		x.call.Write = false
		opts, err := x.readOptions(ctx)
		if err != nil {
			return err
		}
		result, err := x.session.View(ctx, t, opts)
		return x.writeResults(&t, &result, err)
	}
	const why = "it is for transactions that only get and range; one that can change a key is always linearizable"
	if err := x.params.reject(why, readParams()...); err != nil {
		return err
	}
	if redirected, err := x.redirect(ctx); redirected || err != nil {
		return err
	}
	x.deletesRange = len(t.If)+len(t.Else) == 0 && len(t.Then) == 1 && t.Then[0].Kind == kv.OpDeleteRange
	t.Once = x.once(body)
	result, err := x.session.Txn(ctx, t)
	return x.writeResults(&t, &result, err)
}

// writeResults responds with the results of the operations that were executed, or returns err if it is not nil.
func (x *exchange) writeResults(t *kv.Txn, result *kv.TxnResult, err error) error {
	if err != nil {
		return err
	}
	return x.writeParts(func(buf []byte, next func([]byte) []byte) []byte { return wire.AppendTxnResult(buf, t, result, next) })
}
