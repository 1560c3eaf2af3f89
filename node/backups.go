package node

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/settkv/sett/backup/schedule"
	"github.com/settkv/sett/backup/target"
	"github.com/settkv/sett/kv"
)

// openTarget returns the target of scheduled backups, or nil if there is none.
func (n *Node) openTarget() (target.Target, error) {
	if n.cfg.BackupTarget == "" {
		return nil, nil
	}
	t, err := target.Open(n.cfg.BackupTarget, os.Getenv)
	if err != nil {
		return nil, fmt.Errorf("backup-target: %w", err)
	}
	return t, nil
}

func (n *Node) scheduleBackups(t target.Target) {
	n.backups = schedule.Open(schedule.Config{
		Target: t, Store: backupStore{n}, Logger: n.log.With("component", "backup", "target", n.cfg.BackupTarget),
		Interval: n.cfg.BackupInterval, Keep: n.cfg.BackupKeep, KeepFor: n.cfg.BackupKeepFor,
	})
}

// backupStatus describes the scheduled backups. It returns nil if there are none.
func (n *Node) backupStatus() *kv.BackupStatus {
	if n.backups == nil {
		return nil
	}
	s := &kv.BackupStatus{IntervalS: int64(n.cfg.BackupInterval / time.Second), Failures: n.backups.Failures()}
	if at := n.backups.LastVerified(); at != 0 {
		s.VerifiedAt = time.Unix(at, 0).UTC().Format(time.RFC3339)
	}
	return s
}

// closeBackups ends the scheduled backups. It does not wait for long, because a target such as a network directory can hang.
func (n *Node) closeBackups() {
	if n.backups == nil {
		return
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		n.backups.Close()
	}()
	select {
	case <-ended:
	case <-time.After(httpTimeout):
		n.log.Warn("a scheduled backup is still running; the node stops without waiting for it")
	}
}

// backupStore implements schedule.Store.
type backupStore struct{ n *Node }

func (s backupStore) ClusterID() string { return s.n.fsm.Info().ClusterID }

// Now returns this node's wall clock until the node has learned the cluster's time.
func (s backupStore) Now() time.Time {
	if now, ok := s.n.fsm.ClusterTime(); ok {
		return now
	}
	return time.Now()
}

func (s backupStore) OnDuty(ctx context.Context, number uint64) bool {
	return s.n.replica.Load().OnDuty(ctx, number)
}

func (s backupStore) Backup(ctx context.Context) (kv.Backup, error) {
	return s.n.replica.Load().Own().Backup(ctx, kv.BackupQuery{}, &kv.Trace{})
}
