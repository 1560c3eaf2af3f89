package standby

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// drainLimit is how long a leader tries to drain, before it gives the source its writes back.
const drainLimit = 30 * time.Second

// drain fences the source, and makes the store equal to it.
func (j *job) drain(ctx context.Context) error {
	final, err := j.src.Fence(ctx, j.rec.Fence)
	if err == nil {
		err = j.drainTo(ctx, final)
	}
	if errors.Is(err, role.ErrUnfenced) || errors.Is(err, role.ErrGap) {
		return j.fail("%s", cause(err))
	}
	return err
}

func (j *job) drainTo(ctx context.Context, final kv.Revision) error {
	j.view.sawRevision(final)
	if own := j.revision(); final < own {
		return j.wentBack("it was fenced at revision %d after the standby had reached %d", final, own)
	}
	var leases []kv.Lease
	var keys uint64
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { return j.mirrorSetup(gctx) })
	g.Go(func() error { return j.replay(gctx, final) })
	g.Go(func() error { return j.mirrorResults(gctx) })
	g.Go(func() (err error) { leases, err = j.src.Leases(gctx); return err })
	g.Go(func() (err error) { keys, err = j.src.Count(gctx, final); return err })
	if err := g.Wait(); err != nil {
		return err
	}
	if j.revision() > final {
		return role.ErrUnfenced
	}
	kept, err := j.store.SetLeases(ctx, j.rec.Version, leases)
	if err != nil {
		return err
	}
	own, err := j.header(ctx)
	if err != nil {
		return err
	}
	if own.Keys != keys {
		c := kv.StandbyComparison{Revision: final}
		c.Difference = fmt.Sprintf("the standby has %d keys, and the source %d", own.Keys, keys)
		return cmp.Or(j.compared(ctx, c), j.fail("%s", c.Difference))
	}
	if kept != 0 {
		return j.fail("only the standby has the lease %s", kept)
	}
	return j.done(func(r *role.Record) { r.Phase, r.Final = kv.StandbyDrained, final })
}

func (j *job) limitDrain(ctx context.Context) error {
	if !wait.For(ctx, drainLimit) {
		return ctx.Err()
	}
	problem, _ := j.view.problem()
	return j.fail("the drain did not end within %s: %s", drainLimit, cmp.Or(problem, "one of the clusters is too slow"))
}

// guards returns the tasks that watch a drained source. They abort the switch if it takes a write. The promotion can't
// find that out by itself, because etcd is stopped before it. For the same reason, other errors are no problem.
func (j *job) guards() []action {
	reached := func(rev kv.Revision) error {
		if rev <= j.rec.Final {
			return nil
		}
		j.view.sawRevision(rev)
		return j.fail("%s: it has taken writes after revision %d", role.ErrUnfenced, j.rec.Final)
	}
	guard := func(pause time.Duration, look action) action {
		return func(ctx context.Context) error {
			for {
				err := look(ctx)
				if _, decided := errors.AsType[*verdictError](err); decided || !wait.For(ctx, pause) {
					return err
				}
			}
		}
	}
	all := []action{
		guard(headPause, func(ctx context.Context) error {
			return j.src.Follow(ctx, j.rec.Final, func(r role.Revision) error { return reached(r.Number) })
		}),
		guard(headPause, func(ctx context.Context) error {
			head, err := j.src.Head(ctx)
			return cmp.Or(err, reached(head.Revision))
		}),
	}
	if j.rec.Phase == kv.StandbyDrained { // etcd's fence lets changes of users pass
		all = append(all, guard(mirrorPause, j.mirrorSetup))
	}
	return all
}

func (f *Follower) promotion() role.Promotion {
	return role.Promotion{Awaited: f.promoters.Load() > 0, Blind: f.blind()}
}

// promote ends the switch.
func (j *job) promote(ctx context.Context) error {
	p := j.promotion()
	retired := j.src.Retire(ctx, j.rec.Fence, j.rec.RetireAt(p))
	switch err := j.rec.CheckPromotion(p, retired); {
	case errors.Is(err, role.ErrUnfenced):
		return j.fail("%s", cause(err))
	case err != nil:
		j.view.report(taskPhase, err)
		for end := time.Now().Add(mirrorPause); ctx.Err() == nil && time.Now().Before(end) && !j.promotion().Awaited; {
			wait.For(ctx, pollPause) // the source audits each order, and this state may last for hours
		}
		return err
	}
	return j.done(func(r *role.Record) {
		if r.CheckPromotion(j.promotion(), nil) == nil { // the request may have ended meanwhile
			r.Promote()
		}
	})
}

// unfence ends an abort.
func (j *job) unfence(ctx context.Context) error {
	err := j.src.Unfence(ctx, j.rec.Fence)
	if err != nil && !errors.Is(err, role.ErrRetired) {
		return err
	}
	return j.done(func(r *role.Record) { r.EndAbort(err) })
}
