package maintenance

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/kv"
)

const (
	leasePeriod = 100 * time.Millisecond
	// leaseStall is the time between two checks from which the leader counts as stalled. It then waits for leaseGrace before it
	// ends leases, so that it serves the renewals that have queued up meanwhile.
	leaseStall = 500 * time.Millisecond
	leaseGrace = 300 * time.Millisecond
)

// leaseTimer is the part of the state machine that expireLeases needs.
type leaseTimer interface {
	LeasesDue(ctx context.Context) (bool, error)
	ExpireLeases() (cmd []byte, cost kv.Txn, err error)
}

// expireLeases ends the leases whose time has run out, until ctx ends. It has its own goroutine, so that no other job delays it.
func (j *Jobs) expireLeases(ctx context.Context, timer leaseTimer) {
	awake := time.Now()
	for pause := leasePeriod; sleep.For(ctx, pause); {
		ended, err := j.expireSomeLeases(ctx, timer, &awake)
		j.logFailure("expire leases", err)
		if pause = leasePeriod; ended {
			pause = expirePause
		}
	}
}

// expireSomeLeases proposes one expiry command, if a lease is due. awake is the time of the last check for a stall.
func (j *Jobs) expireSomeLeases(ctx context.Context, timer leaseTimer, awake *time.Time) (ended bool, err error) {
	if due, err := timer.LeasesDue(ctx); !due || err != nil {
		*awake = time.Now()
		return false, err
	}
	// A leader without a quorum can't serve renewals. Its command could still be committed if it is elected again.
	if err := j.store.Confirm(ctx); err != nil {
		return false, cmp.Or(ctx.Err(), err)
	}
	if time.Since(*awake) > leaseStall && !sleep.For(ctx, leaseGrace) {
		return false, nil
	}
	*awake = time.Now()
	cmd, cost, err := timer.ExpireLeases()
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
