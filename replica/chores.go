package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/kv"
)

const (
	expiryPeriod = 200 * time.Millisecond
	// expireBatch is the number of keys in one transaction of the expiry, because other writes wait while it is
	// applied. After a full batch the expiry pauses for expirePause. After expireRun batches the other chores
	// run.
	expireBatch = 100
	expirePause = 5 * time.Millisecond
	// expireBurst is the number of keys that may expire in one second and are still deleted within a second.
	expireBurst   = 5000
	expireRun     = 15
	compactPeriod = 5 * time.Second
	// roomPeriod is the pause between two queries of the voters' free space. In the time from a full disk to the
	// next answer, the followers may still write hundreds of megabytes.
	roomPeriod = 500 * time.Millisecond
	// pinsAfter is the number of compactPeriods for which a disk must have been nearly full before pins are
	// removed too. Freeing the space of compacted history takes up to a minute.
	pinsAfter    = 18
	choreTimeout = 10 * time.Second
	// restartSlack is how far the cluster clock stays behind the wall clocks after a restart of all nodes.
	restartSlack = 500 * time.Millisecond
	// clockAlarm is the largest difference between the voters' wall clocks that is not logged as an error.
	clockAlarm = time.Second
)

// chores holds the background work of a leader. It runs while this node is a ready leader.
type chores struct {
	mu     sync.Mutex
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Leadership starts and stops the leader's clock and background work. The consensus layer calls it, in order.
// It returns soon.
func (r *Replica) Leadership(leads bool, term uint64) {
	r.chores.mu.Lock()
	defer r.chores.mu.Unlock()
	if r.chores.cancel != nil {
		r.chores.cancel()
		r.chores.cancel = nil
	}
	if !leads {
		r.fsm.Follow()
		r.log.Info("leadership ended", "term", term)
		return
	}
	r.fsm.Lead()
	r.noted.set(r.Settings())
	r.log.Info("this node leads", "term", term)
	var ctx context.Context
	ctx, r.chores.cancel = context.WithCancel(r.life)
	r.chores.wg.Go(func() { r.runChores(ctx) })
}

// LeaderCommand returns the first command of a new leader. It sets the time from which the cluster clock
// continues.
//
// If this node has known the cluster clock since before the change of leader, the clock advances by the time that
// has passed on this node's monotonic clock. It does not jump to the wall clocks: the cluster clock loses a
// little time at each change of leader, and a jump would expire keys early by the time lost. Clients wait for this
// command, so the node then asks no other one.
func (r *Replica) LeaderCommand(ctx context.Context) ([]byte, error) {
	now, ok := r.fsm.Elapsed()
	if !ok {
		var err error
		if now, err = r.wallTime(ctx); err != nil {
			return nil, err
		}
	}
	return fsm.EncodeLead(now), nil
}

// wallTime returns the time from which the cluster clock continues after a restart of all nodes. Only the wall clocks
// tell how long the cluster was down. The clock continues behind them by restartSlack, which is more than it can have
// lost. wallTime fails until a majority of the voters has reported its wall clock.
//
// Invariant (clock forwards): the cluster's clock moves forwards only. After a restart of all nodes it goes by the median
// of a majority of wall clocks, so that one wrong clock can't expire keys early.
func (r *Replica) wallTime(ctx context.Context) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	clocks := r.cluster.Clocks(ctx)
	if need := r.voters()/2 + 1; len(clocks) < need {
		// The leader must not stamp commands before the clock is set. A later correction would move the clock
		// forwards by the time it had stood still, and expire keys early.
		return time.Time{}, fmt.Errorf("%d of %d voters reported their clocks, %d are needed", len(clocks), r.voters(), need)
	}
	median, _ := medianOf(clocks)
	if r.fsm.Info().Clock.IsZero() { // a new cluster
		return median, nil
	}
	return median.Add(-restartSlack), nil
}

// compareClocks logs an error if the voters' wall clocks differ too much for the next restart of all nodes.
func (r *Replica) compareClocks(ctx context.Context) {
	median, spread := medianOf(r.cluster.Clocks(ctx))
	if spread > clockAlarm {
		r.log.Error("the voters' clocks differ by more than a second; synchronise them, for instance with NTP",
			"difference", spread, "own_difference", r.cfg.WallClock().Sub(median))
	}
}

// medianOf returns the median of clocks and the largest difference between two of them. Of an even number of clocks, the
// median is the lower of the two in the middle.
func medianOf(clocks []time.Time) (median time.Time, spread time.Duration) {
	if len(clocks) == 0 {
		return median, 0
	}
	slices.SortFunc(clocks, time.Time.Compare)
	return clocks[(len(clocks)-1)/2], clocks[len(clocks)-1].Sub(clocks[0])
}

// do proposes a command of the leader's background work.
func (r *Replica) do(ctx context.Context, cmd []byte) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, choreTimeout)
	defer cancel()
	res, err := r.propose(ctx, command{body: cmd}, &kv.Trace{})
	if err == nil && res.Err != nil {
		err = res.Err
	}
	return res, err
}

func (r *Replica) runChores(ctx context.Context) {
	expiry, compact := time.NewTicker(expiryPeriod), time.NewTicker(compactPeriod)
	defer expiry.Stop()
	defer compact.Stop()
	full := 0
	var behind backlog
	r.chore("initialise the cluster", r.initCluster(ctx))
	r.chores.wg.Go(func() { r.watchVoters(ctx) })
	r.chores.wg.Go(func() { r.compareClocks(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-expiry.C:
			r.chore("initialise the cluster", r.initCluster(ctx))
			r.chore("expire keys", r.expire(ctx, &behind))
		case <-compact.C:
			r.chore("compact history", r.compact(ctx, &full))
			r.noteSettings() // of a change whose outcome was unknown
		}
	}
}

// watchVoters follows the free space, the speed of the disks and the versions of the other servers. It has its own goroutine, because a server
// that does not answer delays it.
func (r *Replica) watchVoters(ctx context.Context) {
	defer r.room.ask(func() []cluster.ServerStatus { return nil })
	disks := newDiskWatch(r.cfg.ServerID)
	for {
		servers := r.room.ask(func() []cluster.ServerStatus { return r.cluster.Statuses(ctx) })
		r.chore("raise the feature level", r.raiseLevel(ctx, servers))
		if next := roomySuccessor(r.cfg.ServerID, servers); next != nil {
			r.leaveLead(next, fullRest, "this leader's disk is nearly full; handing leadership over to a node with free space: free space here")
		} else if next := disks.successor(servers); next != nil {
			r.leaveLead(next, yieldRest, "this leader's disk is slow; handing leadership over to a node with a faster one: check the disk",
				slog.Duration("write", disks.mean[disks.self]), slog.Duration("its_write", disks.mean[next.ServerID]))
		}
		if !sleep.For(ctx, roomPeriod) {
			return
		}
	}
}

// chore logs the error of a failed chore. The next tick, or the next leader, tries it again.
func (r *Replica) chore(what string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, kv.ErrNoLeader) && r.life.Err() == nil {
		r.log.Warn("could not "+what, "error", err)
	}
}

// initCluster gives a new cluster its identity, and its settings from the configuration of this node, which is
// the first leader.
func (r *Replica) initCluster(ctx context.Context) error {
	if r.fsm.Info().ClusterID != "" {
		return nil
	}
	if _, err := r.do(ctx, fsm.EncodeInit(r.cluster.ClusterID(), r.cfg.ClusterName, r.cfg.Settings)); err != nil {
		return err
	}
	return r.raiseLevel(ctx, r.cluster.Statuses(ctx))
}

// raiseLevel raises the cluster's feature level to the highest level that the versions of all servers support.
// The level does not rise while a server does not answer.
func (r *Replica) raiseLevel(ctx context.Context, servers []cluster.ServerStatus) error {
	level := uint64(fsm.Level)
	for _, s := range servers {
		level = min(level, s.Level)
	}
	if level <= r.fsm.Info().Level {
		return nil
	}
	if _, err := r.do(ctx, fsm.EncodeLevel(level)); err != nil {
		return err
	}
	r.log.Info("the cluster's feature level has risen, because all members support the new one", "level", level)
	return nil
}

// backlog is the number of expired keys that were deleted since the expiry last had nothing left to delete.
type backlog int

// pause returns the pause before the next batch, so that other writes can proceed. took is the duration of the
// last batch. A backlog of up to expireBurst keys is deleted as fast as possible, to be done within a second.
// Beyond that, the expiry takes at most a quarter of the time, so that it does not slow down writes.
func (b backlog) pause(took time.Duration) time.Duration {
	if b <= expireBurst {
		return expirePause
	}
	return max(2*expirePause, 3*took)
}

// expire deletes the expired keys, a bounded number in each transaction.
func (r *Replica) expire(ctx context.Context, behind *backlog) error {
	for range expireRun {
		due, ok, err := r.fsm.NextExpiry()
		if err != nil {
			return err
		}
		if !ok || due >= r.fsm.Stamp() {
			*behind = 0
			return nil
		}
		release, ok, err := r.claimExpiry()
		if !ok {
			return err // until the next tick
		}
		began := time.Now()
		res, err := r.do(ctx, fsm.EncodeExpire(expireBatch))
		release(err)
		if err != nil {
			return err
		}
		if len(res.Txn.Ops) != 1 || res.Txn.Ops[0].Deleted < expireBatch {
			*behind = 0
			continue
		}
		*behind += expireBatch
		if !sleep.For(ctx, behind.pause(time.Since(began))) {
			return nil
		}
	}
	return nil
}

// compact removes the history that is older than the retention. While no quorum of voters has free space, it
// removes all history. If that does not help, it also removes the pins that hold history, so that the cluster
// recovers without an administrator. A full disk of the leader alone costs no history: another voter takes over.
func (r *Replica) compact(ctx context.Context, full *int) error {
	info := r.fsm.Info()
	rev := info.Revision
	if r.room.crowded.Load() {
		*full++
	} else {
		*full = 0
		s := r.Settings()
		now, keep := r.fsm.Stamp(), uint64(s.HistoryRetention/time.Millisecond)
		var err error
		if rev, err = r.fsm.Retained(now-min(now, keep), s.HistoryRetentionBytes); err != nil {
			return err
		}
	}
	if *full > pinsAfter {
		for _, p := range r.fsm.Pins() {
			r.log.Warn("a disk is nearly full: removing a pin that holds history", "pin", p.ID, "revision", p.Revision)
			if _, err := r.do(ctx, fsm.EncodeUnpin(p.ID)); err != nil && !errors.Is(err, kv.ErrNotFound) {
				return err
			}
		}
	}
	if rev <= info.Oldest {
		return nil
	}
	_, err := r.do(ctx, fsm.EncodeCompact(rev))
	return err
}

// endChores stops the background work and waits for it.
func (r *Replica) endChores() {
	r.chores.mu.Lock()
	if r.chores.cancel != nil {
		r.chores.cancel()
	}
	r.chores.mu.Unlock()
	r.chores.wg.Wait()
}
