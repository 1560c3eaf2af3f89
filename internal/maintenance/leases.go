package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/internal/sleep"
)

const (
	leasePeriod = 100 * time.Millisecond
	// leaseStall is the duration of a step from which the leader counts as stalled. It then waits for leaseGrace before it
	// ends leases, so that it serves the renewals that have queued up meanwhile.
	leaseStall = 500 * time.Millisecond
	leaseGrace = 300 * time.Millisecond
)

// expireLeases ends the leases whose time has run out, until ctx ends. It has its own goroutine, so that no other job delays it.
func (j *Jobs) expireLeases(ctx context.Context) {
	for pause := leasePeriod; ; {
		began := time.Now()
		if !sleep.For(ctx, pause) {
			return
		}
		ended, err := j.expireSomeLeases(ctx, began)
		j.logFailure("expire leases", err)
		if pause = leasePeriod; ended {
			pause = expirePause
		}
	}
}

// expireSomeLeases proposes one expiry command, if a lease is due. The step has begun at the time began.
func (j *Jobs) expireSomeLeases(ctx context.Context, began time.Time) (ended bool, err error) {
	if due, err := j.cfg.FSM.LeasesDue(ctx); !due || err != nil {
		return false, err
	}
	// A leader without a quorum can't serve renewals. Its command could still be committed if it is elected again.
	if err := j.store.Confirm(ctx); err != nil || time.Since(began) > leaseStall && !sleep.For(ctx, leaseGrace) {
		return false, cmp.Or(ctx.Err(), err)
	}
	cmd, cost, err := j.cfg.FSM.ExpireLeases()
	if cmd == nil || err != nil {
		return false, err
	}
	release := func(error) {}
	if len(cost.Then) > 0 {
		var ok bool
		if release, ok, err = j.store.Reserve(cost); !ok {
			return false, err
		}
	}
	_, err = j.propose(ctx, cmd)
	release(err)
	return err == nil, err
}
