package maintenance

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/expiry"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	expiryPeriod = 200 * time.Millisecond
	// expireBatch is the number of keys in one transaction of the expiry, because other writes wait while it is
	// applied. After a full batch the expiry pauses for expirePause. After expireRun batches the other jobs
	// run.
	expireBatch = 100
	expirePause = 5 * time.Millisecond
	// expireBurst is the number of keys that may expire in one second and are still deleted within a second.
	expireBurst   = 5000
	expireRun     = 15
	compactPeriod = 5 * time.Second
	// surveyPeriod is the pause between two queries of the voters' free space. In the time from a full disk to the
	// next response, the followers may still write hundreds of megabytes.
	surveyPeriod = 500 * time.Millisecond
	// pinsAfter is the number of compactPeriods for which a disk must have been nearly full before pins are
	// removed too. Freeing the space of compacted history takes up to a minute.
	pinsAfter  = 18
	jobTimeout = 10 * time.Second
)

// Leadership starts and stops the leader's clock and jobs. Calls must come in the order of the changes. It does not block.
func (j *Jobs) Leadership(leads bool, term uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.endTerm()
	if !leads {
		j.cfg.FSM.TimeLeases(0)
		j.cfg.FSM.Follow()
		j.cfg.Logger.Info("leadership ended", "term", term)
		return
	}
	j.startClock()
	j.cfg.FSM.TimeLeases(term)
	j.logged = j.store.Settings()
	j.cfg.Logger.Info("this node leads", "term", term)
	var ctx context.Context
	ctx, j.endTerm = context.WithCancel(j.life)
	j.wg.Go(func() { j.lead(ctx) })
	j.wg.Go(func() { j.expireLeases(ctx, j.cfg.FSM) })
}

// propose proposes the command of a job. An error of the state machine is returned as err.
func (j *Jobs) propose(ctx context.Context, cmd []byte) (fsm.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, jobTimeout)
	defer cancel()
	res, err := j.store.Propose(ctx, cmd)
	if err == nil && res.Err != nil {
		err = res.Err
	}
	return res, err
}

func (j *Jobs) lead(ctx context.Context) {
	expiry, compact := time.NewTicker(expiryPeriod), time.NewTicker(compactPeriod)
	defer expiry.Stop()
	defer compact.Stop()
	full := 0
	var behind backlog
	j.wg.Go(func() { j.watchVoters(ctx) })
	j.wg.Go(func() { j.preferLeaders(ctx) })
	j.wg.Go(func() { j.followClocks(ctx) })
	j.wg.Go(func() { j.listDeepQueues(ctx) })
	for {
		select {
		case <-ctx.Done():
			return
		case <-expiry.C:
			expiry.Reset(wait.UntilTick(expiryPeriod))
			j.logFailure("expire keys", j.expire(ctx, &behind))
		case <-compact.C:
			j.logFailure("compact history", j.compact(ctx, &full))
			j.LogSettings() // of a change whose outcome was unknown
		}
	}
}

// watchVoters follows the free space, the speed of the disks and the versions of the other servers. It has its own goroutine, because a server
// that does not respond delays it.
func (j *Jobs) watchVoters(ctx context.Context) {
	defer j.store.Survey(func() []cluster.ServerStatus { return nil })
	disks := newDiskWatch(j.cfg.ServerID)
	var forgotten forgetAttempt
	for {
		servers := j.store.Survey(func() []cluster.ServerStatus { return j.cfg.Cluster.Statuses(ctx) })
		j.windowRoom.Store(windowRoom(servers))
		j.logFailure("raise the feature level", j.raiseLevel(ctx, servers))
		j.logFailure("discard replaced data", j.forgetReplaced(ctx, servers, &forgotten))
		if next := successorWithSpace(j.cfg.ServerID, servers); next != nil {
			j.handOver(next, fullPause, "this leader's disk is nearly full; transferring leadership to a node with free space; free up space on this disk")
		} else if next := disks.successor(servers); next != nil {
			j.handOver(next, slowPause, "this leader's disk is slow; transferring leadership to a node with a faster one: check the disk",
				slog.Duration("write", disks.mean[disks.self]), slog.Duration("its_write", disks.mean[next.ServerID]))
		}
		if !wait.For(ctx, wait.UntilTick(surveyPeriod)) {
			return
		}
	}
}

// logFailure logs the error of a job. The next tick, or the next leader, tries it again.
func (j *Jobs) logFailure(what string, err error) {
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, kv.ErrNoLeader) && j.life.Err() == nil {
		j.cfg.Logger.Warn("could not "+what, "error", err)
	}
}

// backlog is the state of the expiry since it last had nothing left to delete.
type backlog struct {
	deleted int
	lanes   *expiry.Lanes // nil until a batch was full
}

// pause returns the pause before the next batch, so that other writes can proceed. took is the duration of the
// last batch. A backlog of up to expireBurst keys is deleted as fast as possible, to be done within a second.
// Beyond that, the expiry takes at most a quarter of the time, so that it does not slow down writes.
func (b backlog) pause(took time.Duration) time.Duration {
	if b.deleted <= expireBurst {
		return expirePause
	}
	return max(2*expirePause, 3*took)
}

// expire deletes the expired keys, a bounded number in each transaction.
func (j *Jobs) expire(ctx context.Context, behind *backlog) error {
	for range expireRun {
		due, ok, err := j.cfg.FSM.NextExpiry()
		if err != nil {
			return err
		}
		if !ok || due >= j.cfg.FSM.Stamp() {
			*behind = backlog{}
			return nil
		}
		cmd, t, err := j.cfg.FSM.Expiring(j.cfg.FSM.Stamp(), expireBatch, behind.lanes)
		if err != nil {
			return err
		}
		release, ok, err := j.store.Reserve(t)
		if !ok {
			return err // until the next tick
		}
		began := time.Now()
		_, err = j.propose(ctx, cmd)
		release(err)
		if err != nil {
			return err
		}
		if len(t.Then) < expireBatch {
			*behind = backlog{}
			continue
		}
		*behind = backlog{behind.deleted + expireBatch, cmp.Or(behind.lanes, &expiry.Lanes{})}
		if !wait.For(ctx, behind.pause(time.Since(began))) {
			return nil
		}
	}
	return nil
}

// LogSettings logs which cluster settings have changed since the last call. Only the leader calls it. Operators rely on the
// name of the event and of the settings.
func (j *Jobs) LogSettings() {
	j.mu.Lock()
	defer j.mu.Unlock()
	old, now := j.logged, j.store.Settings()
	if old == now {
		return
	}
	j.logged = now
	attrs := []any{"event", "settings-changed"}
	for _, s := range []struct {
		name     string
		from, to any
	}{
		{"history_retention", kv.FormatDuration(old.HistoryRetention), kv.FormatDuration(now.HistoryRetention)},
		{"history_retention_bytes", old.HistoryRetentionBytes, now.HistoryRetentionBytes},
		{"max_key_bytes", old.MaxKeyBytes, now.MaxKeyBytes},
		{"max_value_bytes", old.MaxValueBytes, now.MaxValueBytes},
		{"max_request_bytes", old.MaxRequestBytes, now.MaxRequestBytes},
		{"max_revision_keys", old.RevisionKeys(), now.RevisionKeys()},
		{"undo_window", kv.FormatDuration(old.UndoWindow), kv.FormatDuration(now.UndoWindow)},
		{"undo_window_bytes", old.UndoWindowBytes, now.UndoWindowBytes},
		{"preferred_leaders", old.PreferredLeaders, now.PreferredLeaders},
	} {
		if s.from != s.to {
			attrs = append(attrs, s.name+".from", s.from, s.name+".to", s.to)
		}
	}
	j.cfg.Logger.Info("the cluster settings have changed", attrs...)
}
