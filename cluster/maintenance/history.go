package maintenance

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/kv"
)

// windowMargin is the cluster.Status.Room at which the undo window is empty. A node with the default settings has less
// when it begins to reject growth.
const windowMargin = 256 << 20

// windowRoom returns the budget for the undo window that the disks of the voters allow.
func windowRoom(servers []cluster.ServerStatus) uint64 {
	room := int64(math.MaxInt64)
	for _, s := range servers {
		switch {
		case !s.Voter || !s.Answered:
		case s.DiskFull:
			return 0
		default:
			room = min(room, s.Room-windowMargin)
		}
	}
	return uint64(max(room, 0))
}

// retentionIn returns the retention that holds in a phase. An endless one leaves compaction to a client such as
// Kubernetes, which reaches only the source. So a standby uses the default instead.
func retentionIn(phase kv.StandbyPhase, set time.Duration) time.Duration {
	if set >= kv.HistoryRetentionBound && (role.Record{Phase: phase}).IsStandby() {
		return time.Hour
	}
	return set
}

// compact removes the history that neither the retention nor the undo window keeps. full counts the calls for which no quorum of
// voters has had free space.
func (j *Jobs) compact(ctx context.Context, full *int) error {
	if j.store.QuorumFull() {
		*full++
		return j.compactAll(ctx, *full > pinsAfter)
	}
	*full = 0
	if j.cfg.FSM.StandbyPhase() == kv.StandbyFenced { // the history does not grow, and the other site may need it
		return nil
	}
	info, s := j.cfg.FSM.Info(), j.store.Settings()
	s.HistoryRetention = retentionIn(j.cfg.FSM.StandbyPhase(), s.HistoryRetention)
	now := j.cfg.FSM.Stamp()
	ago := func(d time.Duration) uint64 { return now - min(now, uint64(d/time.Millisecond)) }
	retained, err := j.cfg.FSM.Retained(ago(s.HistoryRetention), s.HistoryRetentionBytes)
	if err != nil {
		return err
	}
	oldest := max(retained, info.Floor)
	if budget := min(s.UndoBudget(), j.windowRoom.Load()); budget > 0 {
		window, err := j.cfg.FSM.UndoFrom(ago(s.UndoWindow), budget)
		if err != nil {
			return err
		}
		oldest = min(oldest, window)
	}
	for _, p := range j.cfg.FSM.Pins() {
		retained = min(retained, p.Revision)
	}
	if retained > max(oldest, info.Floor) { // etcd's clients see the retention, and not the window
		if _, err := j.propose(ctx, fsm.EncodeCompactOnce(retained)); err != nil && !errors.Is(err, kv.ErrCompacted) {
			return err
		}
	}
	return j.compactTo(ctx, oldest)
}

// compactAll removes all history, and with pins also the pins that hold some, so that a full cluster recovers without an
// administrator.
func (j *Jobs) compactAll(ctx context.Context, pins bool) error {
	if pins {
		for _, p := range j.cfg.FSM.Pins() {
			j.cfg.Logger.Warn("a disk is nearly full: removing a pin that holds history", "pin", p.ID, "revision", p.Revision)
			if _, err := j.propose(ctx, fsm.EncodeUnpin(p.ID)); err != nil && !errors.Is(err, kv.ErrNotFound) {
				return err
			}
		}
	}
	return j.compactTo(ctx, j.cfg.FSM.Info().Revision)
}

func (j *Jobs) compactTo(ctx context.Context, rev kv.Revision) (err error) {
	if rev > j.cfg.FSM.Info().Oldest {
		_, err = j.propose(ctx, fsm.EncodeCompact(rev))
	}
	return err
}
