package replica

import (
	"context"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/staged"
	"github.com/settkv/sett/kv"
)

// stagedTxn is a transaction whose first attempt has passed all checks of this leader. It implements staged.Txn.
type stagedTxn struct {
	s        *Session
	c        command
	w        *kv.Trace
	proposal *consensus.Staged
	leave    func(error)
}

// Stage is the first step of Txn, for the front ends of this module. It returns nil, and has no effect, unless this node leads and
// can admit t before ctx ends. The caller then calls Txn, which waits, forwards t, or says why it rejects t.
func (s *Session) Stage(ctx context.Context, t kv.Txn, w *kv.Trace) staged.Txn {
	leader, ok := s.r.leadership.Leader()
	if !ok || !s.r.leads(leader) || readsValues(&t) {
		return nil
	}
	now, err := s.allow(ctx, func(s *Session) error { return s.txn(&t) })
	if err != nil {
		return nil
	}
	c, err := s.txnCommand(ctx, t)
	if err != nil {
		return nil
	}
	c.permit = &now.permit
	body, leave, err := s.r.enter(ctx, c)
	if err != nil {
		return nil
	}
	proposal := s.r.consensus.Stage(body)
	if proposal == nil {
		leave(errNotStaged)
		return nil
	}
	w.By = leader.ID
	return &stagedTxn{s: s, c: c, w: w, proposal: proposal, leave: leave}
}

var errNotStaged = kv.NotApplied(kv.CodeNotReady, "the command was not staged")

func (t *stagedTxn) Propose() { t.proposal.Propose() }

func (t *stagedTxn) Await(ctx context.Context) bool {
	res, ok := t.proposal.Await(ctx).(fsm.Result)
	return ok && res.Err == nil // an error may be retried
}

func (t *stagedTxn) Result(ctx context.Context) (kv.TxnResult, error) {
	t.c.begun = func() (fsm.Result, error) {
		res, timing, err := t.proposal.Result(ctx)
		result, err := t.s.r.resultOf(res, timing, err, t.w)
		t.leave(err)
		return result, err
	}
	return t.s.executeTxn(ctx, t.c, t.w)
}
