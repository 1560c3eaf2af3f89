package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// leaderlessWatch is how long watches continue without a confirmed leader.
	leaderlessWatch = 10 * time.Second
	// laggingWatch is how long they continue on a node that has a leader and does not catch up with it. The largest
	// transaction takes less.
	laggingWatch = 2 * time.Minute
	// guardPeriod is how often this node checks whether watches may continue.
	guardPeriod = 500 * time.Millisecond
)

// Dozer is a request.Watcher that can wait without a goroutine, whose stack takes more memory than all the rest of a watch.
type Dozer interface {
	request.Watcher
	request.Positioner
	// Doze reports whether Next would only wait. If so, resume is called once when that may no longer hold; it must not
	// block. Until then the watcher counts as one whose Next waits. Whoever ends ctx must then call Rouse. After the
	// first call of Doze, Next returns the zero batch instead of waiting for a change.
	Doze(ctx context.Context, resume func()) bool
	// Rouse resumes the watcher if it dozes. Any goroutine may call it.
	Rouse()
}

// Watch returns a watcher for changes. On every node, the watch begins at the revision that the cluster had
// reached when Watch was called, unless w has From or MinRevision. ctx bounds only the start. The caller must close the
// watcher.
//
// The watch ends within a second after the caller has lost the permission for it.
func (s *Session) Watch(ctx context.Context, w kv.Watch) (Dozer, error) {
	r := s.r
	allowed := func(s *Session) error { return cmp.Or(s.withheld(), s.watch(&w)) }
	begin := r.catchUp
	if w.MinRevision != 0 {
		begin = func(ctx context.Context) error { return r.fsm.WaitRevision(ctx, w.MinRevision) }
	}
	err := r.serving()
	if w.MinRevision == 0 || w.MinRevision > r.Revision() {
		err = r.whileServing(ctx, begin)
	}
	if err != nil {
		return nil, err
	}
	s, err = s.allow(ctx, allowed)
	if err != nil {
		return nil, err
	}
	if err := s.checkCurrent(kv.Linearizable); err != nil {
		return nil, err
	}
	// After a time without a leader, guardWatches needs a moment to let watches begin again.
	for r.watchLife().Err() != nil && r.serve.Err() == nil {
		if !wait.For(ctx, guardPeriod/10) {
			return nil, r.errNoLeader()
		}
	}
	watcher, err := r.fsm.Watch(w)
	if err != nil {
		return nil, err
	}
	watcher.Admit(CallOf(ctx).Hold)
	return &guardedWatcher{Watcher: watcher, guard: guard{session: s, allowed: allowed}, cancel: func(error) {}, attributed: w.Attributed}, nil
}

// watch checks the permissions for w. Current and previous values need the permission to read.
func (s *Session) watch(w *kv.Watch) error {
	for _, r := range w.Ranges() {
		err := s.in(kv.PermissionWatch, r)
		if err == nil && (w.Previous || w.Initial) {
			err = s.in(kv.PermissionRead, r)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// guardedWatcher ends a watch when this node may no longer receive changes. Otherwise the client would wait for
// events without noticing.
type guardedWatcher struct {
	*fsm.Watcher
	guard
	// wait is a context that ends with life or with the caller's context, whose Done channel is done. It is reused
	// across calls of Next, because creating it costs more than delivering an event.
	life, wait context.Context
	done       <-chan struct{}
	cancel     context.CancelCauseFunc
	dozes      bool // Next waits for no change, so it needs no wait
	attributed bool
}

// holds is guard.holds, and also ends the watch once another site takes the writes.
func (g *guardedWatcher) holds() bool {
	if g.denied == nil && g.session.r.writesHaveMoved() {
		g.denied = g.session.checkCurrent(kv.Linearizable)
	}
	return g.guard.holds()
}

func (g *guardedWatcher) renew(ctx, life context.Context) {
	g.cancel(nil)
	wait, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(life, func() { cancel(context.Cause(life)) })
	g.done, g.life, g.wait = ctx.Done(), life, wait
	g.cancel = func(cause error) { stop(); cancel(cause) }
}

// Close implements request.Watcher.
func (g *guardedWatcher) Close() {
	g.cancel(nil)
	g.Watcher.Close()
}

// Doze implements Dozer.
func (g *guardedWatcher) Doze(ctx context.Context, resume func()) bool {
	life := g.session.r.watchLife() // before holds, as in Next
	g.dozes = true
	return g.holds() && g.DozeAtMost(resume, g.tokenLeft(), ctx, life)
}

// tokenLeft returns the time after which the caller's token must be checked, or 0 if it has no end.
func (g *guardedWatcher) tokenLeft() time.Duration {
	if g.session.until.IsZero() {
		return 0
	}
	return max(g.session.until.Sub(g.session.r.tokenTime()), guardPeriod/10)
}

// Next implements request.Watcher.
func (g *guardedWatcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	batch, err := g.next(ctx)
	g.session.r.skew().showEvents(batch.Events)
	if err == nil && g.attributed && !batch.Initial && len(batch.Events) > 0 {
		err = g.session.attribute(batch.Events)
	}
	return batch, err
}

func (g *guardedWatcher) next(ctx context.Context) (kv.WatchBatch, error) {
	r := g.session.r
	for {
		life := r.watchLife()
		if !g.holds() {
			return kv.WatchBatch{}, g.denied
		}
		if g.dozes {
			if err := context.Cause(life); err != nil && !errors.Is(err, errAccessChanged) {
				return kv.WatchBatch{}, err
			}
			batch, err := g.Watcher.Next(ctx)
			if g.holds() {
				return batch, err
			}
			continue
		}
		if g.life != life || g.done != ctx.Done() || g.wait.Err() != nil {
			g.renew(ctx, life)
		}
		end := func() bool { return false }
		if left, cancel := g.tokenLeft(), g.cancel; left > 0 {
			end = time.AfterFunc(left, func() { cancel(errAccessChanged) }).Stop
		}
		batch, err := g.Watcher.Next(g.wait)
		end()
		if err != nil && ctx.Err() == nil && g.wait.Err() != nil {
			err = context.Cause(g.wait)
		}
		if !errors.Is(err, errAccessChanged) && g.holds() {
			return batch, err
		}
	}
}

// errAccessChanged interrupts waiting watches when tokens or policies change, or when their token expires. A watch
// continues if its caller still has the permission.
var errAccessChanged = errors.New("tokens or policies have changed")

// watchLife returns the context of all watches. Its cause is the reason why they must end.
func (r *Replica) watchLife() context.Context { return *r.watches.Load() }

// guardWatches ends all watches when this node stops serving, is removed from the cluster, has had no
// confirmed leader for leaderlessWatch, is stuck, or lags for laggingWatch. Later watches get a new context.
func (r *Replica) guardWatches() {
	interrupt := func(error) {}
	for r.serve.Err() == nil {
		access := r.fsm.Access() // before Store, so that no watch with the new context has decided by older rules
		skew := r.skew()         // a correction of the clocks changes how long each token has left
		moved := r.writesHaveMoved()
		ctx, cancel := context.WithCancelCause(context.Background())
		end := func(cause error) { cancel(cause); r.fsm.RouseWatchers() }
		r.watches.Store(&ctx)
		interrupt(errAccessChanged) // after Store, so that the watches that go on find the new context
		reason := r.mayWatch()
		for reason == nil && r.fsm.Access() == access && r.skew() == skew && r.writesHaveMoved() == moved {
			wait.For(r.serve, wait.UntilTick(guardPeriod))
			reason = r.mayWatch()
		}
		interrupt = end
		if reason == nil {
			continue
		}
		end(reason)
		// Watches that begin now end with the same reason, until this node may serve watches again.
		for r.mayWatch() != nil && wait.For(r.serve, guardPeriod) {
		}
	}
	interrupt(context.Cause(r.serve))
}

// mayWatch returns nil if watches may continue, else the reason why they must end.
func (r *Replica) mayWatch() error {
	if err := r.serving(); err != nil {
		return err
	}
	const advice = "watch on another node, from the next revision"
	switch caughtUp := r.caughtUp.Load(); {
	case caughtUp == nil:
	case time.Since(r.started)-time.Duration(r.confirmed.Load()) > leaderlessWatch:
		return kv.Errorf(kv.CodeNoLeader, "this node has had no leader for %v; %s", leaderlessWatch, advice)
	case time.Since(*caughtUp) > laggingWatch:
		return kv.Errorf(kv.CodeNoLeader, "this node has not caught up with its leader for %v; %s", laggingWatch, advice)
	case r.isStuck(*caughtUp):
		return kv.Errorf(kv.CodeNoLeader, "this node gets no entries from its leader; %s", advice)
	}
	return nil
}

// isStuck reports whether this node has stopped serving, although it has applied all that it knows to be committed.
func (r *Replica) isStuck(caughtUp time.Time) bool {
	s := r.trials.load()
	applied, _ := r.fsm.Applied()
	return s.leader != leaderStalled && !s.serves(caughtUp, time.Now()) && applied >= r.consensus.CommitIndex()
}
