package replica

import (
	"context"
	"fmt"

	"github.com/settkv/sett/consensus"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/internal/base/numbered"
	"github.com/settkv/sett/kv"
)

// Txn executes the transaction t and returns the state machine's result. If the result contains a Revision
// beside an error, the decision was made at that revision.
func (s *Session) Txn(ctx context.Context, t kv.Txn, w *kv.Trace) (kv.TxnResult, error) {
	return s.Begin(new(backend.CallOf(ctx)), t, w).Result(ctx)
}

// Begin is the first step of Txn, for the front ends of this module.
func (s *Session) Begin(call *backend.Call, t kv.Txn, w *kv.Trace) backend.Write {
	return s.begin(call, t, w)
}

func (s *Session) begin(call *backend.Call, t kv.Txn, w *kv.Trace) *write {
	return &write{s: s, call: call, trace: w, c: command{txn: t}}
}

// Stage begins t and stages it. It returns nil, and has no effect, unless this node leads and can admit t before ctx
// ends. Otherwise the caller must call Propose and then Result.
func (s *Session) Stage(ctx context.Context, t kv.Txn, w *kv.Trace) backend.Txn {
	if begun := s.begin(new(backend.CallOf(ctx)), t, w); begun.stage(ctx) {
		return begun
	}
	return nil
}

// write is a transaction from Begin to its result. It implements backend.Write and backend.Staged.
type write struct {
	s     *Session
	call  *backend.Call
	trace *kv.Trace
	c     command
	// staged is the first attempt, from its admission until its result. leave is the result of Replica.enter for it.
	staged proposal
	leave  func(error)
}

// proposal is a *consensus.Staged.
type proposal interface {
	Propose()
	Await(ctx context.Context) any
	Result(ctx context.Context) (any, consensus.Timing, error)
}

// encode encodes the transaction with the idempotency key that is stored for the caller. It has no effect if it fails,
// or if it has succeeded before.
func (w *write) encode(ctx context.Context) error {
	if w.c.encode != nil {
		return nil
	}
	s, t := w.s, w.c.txn
	received, err := s.r.receivedAt(t.Once)
	if err != nil {
		return err
	}
	key := ""
	// The state machine ties a sequence to its token, so a numbered key needs neither the token's name nor an alias.
	if _, ok := numbered.Parse(t.Once.Key); !ok {
		key = t.Once.Key
		t.Once, err = s.once(ctx, t.Once)
		if err != nil {
			return err
		}
	}
	by := s.author(*w.call)
	if by.Cause != kv.CauseUndo { // an undo has its expiry times from the state machine
		t = s.r.skew().storedTxn(t)
	}
	encode := func(t kv.Txn) ([]byte, error) {
		cmd, err := fsm.EncodeTxnBy(t, received, by)
		return s.alias(key, cmd), err
	}
	body, err := encode(t)
	if err == nil {
		w.c = command{txn: t, body: body, encode: encode}
	}
	return err
}

func (w *write) allowed(s *Session) error { return s.txn(&w.c.txn) }

// noWait is a context that has ended. With it, a check that would wait fails.
var noWait = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

var errNotStaged = kv.NotApplied(kv.CodeNotReady, "the command was not staged")

// Stage implements backend.Write.
func (w *write) Stage() backend.Staged {
	if w.stage(noWait) {
		return w
	}
	return nil
}

// stage takes the first attempt up to its proposal, and reports whether it got that far. It drops errors, because the
// attempt that Result makes instead passes the same checks.
func (w *write) stage(ctx context.Context) bool {
	r := w.s.r
	leader, ok := r.leadership.Leader()
	if !ok || !r.leads(leader) || readsValues(&w.c.txn) || w.encode(ctx) != nil {
		return false
	}
	first, err := w.s.authorize(ctx, w.allowed, &w.c)
	if err != nil {
		return false
	}
	body, leave, err := r.enter(ctx, first)
	if err != nil {
		return false
	}
	staged := r.consensus.Stage(body)
	if staged == nil {
		leave(errNotStaged)
		return false
	}
	w.staged, w.leave = staged, leave
	w.trace.By = leader.ID
	return true
}

// Propose implements backend.Staged.
func (w *write) Propose() { w.staged.Propose() }

// Await implements backend.Staged.
func (w *write) Await(ctx context.Context) bool {
	res, ok := w.staged.Await(ctx).(fsm.Result)
	return ok && res.Err == nil // an error may be retried
}

// Result implements backend.Write.
func (w *write) Result(ctx context.Context) (kv.TxnResult, error) {
	if err := w.encode(ctx); err != nil {
		return kv.TxnResult{}, err
	}
	r, t := w.s.r, &w.c.txn
	if w.staged == nil {
		if err := r.catchUpToTake(ctx, t); err != nil {
			return kv.TxnResult{}, err
		}
	}
	hold := w.call.Hold
	reserves := hold != nil && readsValues(t)
	if reserves {
		if err := w.estimate(); err != nil {
			return kv.TxnResult{}, err
		}
	}
	res, err := w.execute(ctx, txnRetryPolicy(t))
	if reserves && hold.Resize(res.ItemBytes()) != nil {
		return kv.TxnResult{}, errDropped()
	}
	if got, want := len(res.Txn.Ops), len(t.Branch(res.Txn.Succeeded)); err == nil && got != want {
		err = fmt.Errorf("the state machine returned %d results for %d operations", got, want)
	}
	r.skew().showResult(&res.Txn)
	return res.Txn, err
}

// estimate notes the expected size of the result, and reserves it in the call's hold, if there is one.
func (w *write) estimate() (err error) {
	w.c.answerBytes, err = w.s.r.reserveResult(w.call.Hold, &w.c.txn)
	return err
}

// estimateFor is estimate for a call without a hold. It needs the size only to forward the write to leader.
func (w *write) estimateFor(leader kv.LeaderInfo) error {
	if w.call.Hold != nil || w.s.r.leads(leader) || !readsValues(&w.c.txn) {
		return nil
	}
	return w.estimate()
}

// execute makes attempts until the transaction is decided, or may not be retried.
//
// Invariant (honest outcome): a staged attempt counts, also if no leader is known any more.
func (w *write) execute(ctx context.Context, how retryPolicy) (res fsm.Result, err error) {
	r := w.s.r
	err = r.retry(ctx, how, func() (final bool, err error) {
		if w.staged != nil {
			res, err = w.finishStaged(ctx)
			return false, err
		}
		return r.tryLeader(ctx, func(ctx context.Context, leader kv.LeaderInfo) error {
			if err := w.estimateFor(leader); err != nil {
				return err
			}
			attempt, err := w.s.authorize(ctx, w.allowed, &w.c)
			if err == nil {
				res, err = r.send(ctx, leader, attempt, w.trace)
			}
			return err
		})
	})
	return res, err
}

func (w *write) finishStaged(ctx context.Context) (fsm.Result, error) {
	out, timing, err := w.staged.Result(ctx)
	res, err := w.s.r.resultOf(out, timing, err, w.trace)
	w.leave(err)
	w.staged = nil
	return decided(res, err)
}
