package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
)

const (
	leasePeriod = 100 * time.Millisecond
	// leaseStall is the time between two checks beyond which the leader counts as stalled.
	leaseStall = 400 * time.Millisecond
)

// leaseTimer is the part of the state machine that expireLeases needs.
type leaseTimer interface {
	LeasesDue(ctx context.Context) (bool, error)
	PostponeLeases(stall time.Duration)
	ExpireLeases() (fsm.DueLeases, error)
}

// expireLeases ends the leases whose time has run out, until ctx ends. It has its own goroutine, so that no other job delays it.
func (j *Jobs) expireLeases(ctx context.Context, timer leaseTimer) {
	awake := time.Now()
	for pause := leasePeriod; wait.For(ctx, pause); {
		more, err := j.expireSomeLeases(ctx, timer, &awake)
		j.logFailure("expire leases", err)
		pause = wait.UntilTick(leasePeriod)
		if more {
			pause = expirePause
		}
	}
}

// expireSomeLeases proposes one expiry command, if a lease is due. awake is the time of the last check for a stall.
func (j *Jobs) expireSomeLeases(ctx context.Context, timer leaseTimer, awake *time.Time) (more bool, err error) {
	due, err := timer.LeasesDue(ctx)
	if j.cfg.TakingOver != nil && j.cfg.TakingOver() { // no client can renew a lease, so the time counts as a stall
		return false, err
	}
	if due && err == nil {
		// Confirm the quorum first. A leader without one can't serve renewals, so its leases only seem to be due. An
		// expiry command that it proposed could still be committed if it is elected again.
		err = j.store.Confirm(ctx)
	}
	if err != nil {
		return false, cmp.Or(ctx.Err(), err)
	}
	if stall := time.Since(*awake) - leaseStall; stall > 0 {
		timer.PostponeLeases(stall)
	}
	*awake = time.Now()
	if !due {
		return false, nil
	}
	d, err := timer.ExpireLeases()
	if d.Command == nil || err != nil {
		return false, err
	}
	release := func(error) {}
	if len(d.Deletes.Then) > 0 {
		var ok bool
		if release, ok, err = j.store.Reserve(d.Deletes); !ok {
			return false, err
		}
	}
	_, err = j.propose(ctx, d.Command)
	release(err)
	return d.More && err == nil, err
}
