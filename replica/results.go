package replica

import (
	"context"
	"errors"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// resultCopies is how many times a result is in memory while it passes between two nodes: decoded and encoded.
const resultCopies = 2

// admitResult reserves memory in h for the items that t is expected to return, and then calls execute, which applies t.
// The size is estimated from this node's data: the state machine can't ask the budget, because it must never wait and
// must decide alike on all nodes. If the result turns out bigger and the rest doesn't fit, it is dropped. copies is the
// number of copies of the result that the caller keeps.
func (r *Replica) admitResult(h *budget.Hold, t *kv.Txn, copies int64, execute func() (fsm.Result, error)) (fsm.Result, error) {
	if h == nil || !readsValues(t) {
		return execute()
	}
	// A node that can't read its data at the moment can still pass a write on.
	expected, err := r.fsm.ReturnedBytes(t)
	if errors.Is(err, kv.ErrCorruption) {
		return fsm.Result{}, notApplied(err)
	}
	if err := h.Resize(resultCopies * expected); err != nil {
		return fsm.Result{}, err
	}
	res, err := execute()
	if h.Resize(copies*res.ItemBytes()) != nil {
		return fsm.Result{}, kv.Unknown(nil,
			"the write was decided, but its response was dropped because there was no memory for it; read the keys, or retry the write with its idempotency key")
	}
	return res, err
}

// serveCommand proposes the command of another node. Its result counts for the budget until it has been sent.
func (r *Replica) serveCommand(ctx context.Context, c command) (a peer.Answer, err error) {
	var h *budget.Hold
	if r.cfg.Budget != nil && readsValues(&c.txn) {
		h = new(r.cfg.Budget.Hold(""))
		h.Within(ctx)
		a.Sent = h.Release
	}
	res, err := r.admitResult(h, &c.txn, resultCopies, func() (fsm.Result, error) { return r.propose(ctx, c, &a.Work) })
	if err == nil {
		a.Result = fsm.EncodeResult(&res)
	}
	return a, err
}
