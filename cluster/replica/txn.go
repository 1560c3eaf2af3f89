package replica

import (
	"context"
	"fmt"

	"github.com/settkv/sett/cluster/consensus"
	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Write is a transaction that has begun. Its owner must call Result once. One goroutine at a time may use it.
//
// Result does all that is left to do. A goroutine with many writes first stages each, and then proposes them together,
// so that they share a log entry.
type Write interface {
	// Stage admits the write for this leader's log, and never waits. It returns nil if the write must wait, be
	// forwarded or be rejected; Result then does so. The owner may call Stage once, before Result.
	Stage() Staged
	// Result waits and retries until ctx ends. If it fails and the result's Revision is not zero, the transaction was
	// decided at that revision.
	Result(ctx context.Context) (kv.TxnResult, error)
}

// Staged is the first attempt of a Write. Its owner must call Propose once, before Write.Result.
type Staged interface {
	// Propose queues the attempt for the log. It never waits.
	Propose()
	// Await blocks until the attempt or ctx has ended, and reports whether Write.Result would return at once. It
	// cancels nothing.
	Await(ctx context.Context) bool
}

// Txn executes the transaction t and returns the state machine's result. If the result contains a Revision
// beside an error, the decision was made at that revision.
func (s *Session) Txn(ctx context.Context, t kv.Txn, w *request.Trace) (kv.TxnResult, error) {
	return s.Begin(new(CallOf(ctx)), t, w).Result(ctx)
}

// Begin is the first step of Txn. It neither waits nor fails. call must not change until the write has its result.
func (s *Session) Begin(call *Call, t kv.Txn, w *request.Trace) Write {
	return &write{s: s, call: call, trace: w, c: command{txn: t}}
}

// write is a transaction from Begin to its result. It implements Write and Staged.
type write struct {
	s     *Session
	call  *Call
	trace *request.Trace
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
	if _, ok := request.ParseNumberedKey(t.Once.Key); !ok {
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
		cmd, err := format.EncodeTxn(t, received, by)
		return s.alias(key, cmd), err
	}
	body, err := encode(t)
	if err == nil {
		w.c = command{txn: t, body: body, encode: encode}
	}
	return err
}

func (w *write) allowed(s *Session) error { return s.txn(&w.c.txn) }

var errNotStaged = kv.NotApplied(kv.CodeNotReady, "the command was not staged")

// Stage implements Write.
// Only batches stage their writes. A lone write would gain nothing, and would be checked twice whenever it must wait.
func (w *write) Stage() Staged {
	if w.stage(wait.Never) {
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

// Propose implements Staged.
func (w *write) Propose() { w.staged.Propose() }

// Await implements Staged.
func (w *write) Await(ctx context.Context) bool {
	res, ok := w.staged.Await(ctx).(fsm.Result)
	return ok && res.Err == nil // an error may be retried
}

// Result implements Write.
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
	hold, reads := w.call.Hold, readsValues(t)
	if reads {
		var err error
		w.c.answerBytes, err = r.reserveResult(hold, t)
		if err != nil {
			return kv.TxnResult{}, err
		}
	}
	res, err := w.execute(ctx, txnRetryPolicy(t))
	if reads && hold != nil && hold.Resize(fsm.ItemBytes(&res)) != nil {
		return kv.TxnResult{}, errDropped()
	}
	if got, want := len(res.Txn.Ops), len(t.Branch(res.Txn.Succeeded)); err == nil && got != want {
		err = fmt.Errorf("the state machine returned %d results for %d operations", got, want)
	}
	r.skew().showResult(&res.Txn)
	return res.Txn, err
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
		return r.tryLeader(ctx, func(ctx context.Context, leader roster.LeaderInfo) error {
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
