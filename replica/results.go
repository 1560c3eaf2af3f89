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

// reserveResult reserves memory in h for the items that t is expected to return. It returns h, or nil if t needs none.
// The size is estimated from this node's data: the state machine can't ask the budget, because it must never wait and
// must decide alike on all nodes. The caller resizes h to the real result, and drops the result if that fails.
func (r *Replica) reserveResult(h *budget.Hold, t *kv.Txn) (*budget.Hold, error) {
	if h == nil || !readsValues(t) {
		return nil, nil
	}
	// A node that can't read its data at the moment can still pass a write on.
	expected, err := r.fsm.ReturnedBytes(t)
	if errors.Is(err, kv.ErrCorruption) {
		return nil, notApplied(err)
	}
	return h, h.Resize(resultCopies * expected)
}

func errDropped() error {
	return kv.Unknown(nil, "the write was decided, but its response was dropped because there was no memory for it; "+
		"read the keys, or retry the write with its idempotency key")
}

// serveCommand proposes the command of another node. Its result counts for the budget until it has been sent.
func (r *Replica) serveCommand(ctx context.Context, c command) (a peer.Answer, err error) {
	var h *budget.Hold
	if r.cfg.Budget != nil && readsValues(&c.txn) {
		h = new(r.cfg.Budget.Hold(""))
		h.Within(ctx)
		a.Sent = h.Release
		if _, err := r.reserveResult(h, &c.txn); err != nil {
			return a, err
		}
	}
	res, err := r.propose(ctx, c, &a.Work)
	if h != nil && h.Resize(resultCopies*res.ItemBytes()) != nil {
		return a, errDropped()
	}
	if err == nil {
		a.Result = fsm.EncodeResult(&res)
	}
	return a, err
}
