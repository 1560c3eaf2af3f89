package node

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/schedule"
	"github.com/settkv/sett/snapshot/target"
)

const (
	// weakenedFor is how long the leader warns after the target or the keys have ended.
	weakenedFor = 7 * 24 * time.Hour
	// A follower looks for the leader's full backup each sharedPoll until it has seen it, and then each sharedEvery.
	sharedPoll  = 5 * time.Second
	sharedEvery = 10 * time.Minute
	// sharedHandover is how long a new leader keeps its finding. By then the followers have looked for its backup.
	sharedHandover = 30 * time.Second
)

// backupMonitor describes the cluster's backups on each node, even without a target. It implements replica.Backups.
type backupMonitor struct {
	n      *Node
	store  backupStore
	target target.Target // nil without backup-target
	stop   context.CancelFunc
	loops  sync.WaitGroup
	source sourceTime

	unshared atomic.Pointer[string] // why this node does not see the leader's files, or nil
}

// openBackups opens the scheduled backups, if this node has a target. The schedule is idle until the replica is open,
// because until then the node is neither on duty nor a ready leader.
func (n *Node) openBackups() {
	if m, c := n.monitor, &n.cfg; m.target != nil {
		n.backups = schedule.Open(schedule.Config{
			Target: m.target, Metered: target.Remote(c.BackupTarget), Store: m.store, History: m.store, Keys: m.store.Secret,
			Interval: c.BackupInterval, Keep: c.BackupKeep, KeepFor: c.BackupKeepFor, ChangesInterval: c.BackupChangesInterval,
			Logger: n.log.With("component", "backup", "target", c.BackupTarget),
		})
	}
}

// start starts the monitor's loops. The replica must be open.
func (m *backupMonitor) start() {
	var ctx context.Context
	ctx, m.stop = context.WithCancel(context.Background())
	if m.target != nil {
		m.loops.Go(func() { m.watchShared(ctx) })
	}
	m.loops.Go(func() { (&backupRecorder{backupMonitor: m}).run(ctx) })
}

// own returns the state of this node's schedule.
func (m *backupMonitor) own() schedule.State {
	if m.target == nil {
		return schedule.State{}
	}
	return m.lessLag(m.n.backups.State())
}

// timeOfDay converts a cluster time for users.
func (m *backupMonitor) timeOfDay(t time.Time) time.Time {
	return m.n.fsm.Corrections().TimeOfDay(t).UTC()
}

func (m *backupMonitor) State() kv.BackupState {
	record, _ := m.n.fsm.BackupRecord()
	own := m.own()
	s := kv.BackupState{
		Scheduled: record.Target != "" || m.target != nil, Encrypted: record.Keys != "" || m.store.own != nil,
		Checks: own.Checks, Notice: own.Notice,
	}
	if list := m.findingsWith(own); len(list) > 0 {
		s.Warning = list[0].String()
	}
	switch {
	case own.Lost:
	case own.Revision != 0:
		s.RestorableRevision, s.RestorableTime = own.Revision, m.timeOfDay(own.Time)
	default:
		s.RestorableRevision, s.RestorableTime = record.Checked.Revision, m.timeOfDay(record.Checked.Time)
	}
	return s
}

func (m *backupMonitor) findings() []kv.Finding { return m.findingsWith(m.own()) }

// findingsWith returns the findings about the backups for a state of this node's schedule.
func (m *backupMonitor) findingsWith(own schedule.State) []kv.Finding {
	record, _ := m.n.fsm.BackupRecord()
	b := health.Backups{
		ID: m.n.cfg.ID, ClusterTarget: record.Target, HasTarget: m.target != nil, Failure: own.Warning,
		OtherKeys: record.Keys != "" && record.Keys != m.store.own.PublicKeys(), InData: m.n.targetInData,
	}
	if own.Warning != "" {
		b.SavedAt = m.n.backupStatus().SavedAt
	}
	if own.Lost && own.Revision != 0 {
		b.Failure += "; it was restorable up to " + m.timeOfDay(own.Time).Format(time.RFC3339)
	}
	if unshared := m.unshared.Load(); unshared != nil {
		b.Unshared = *unshared
	}
	if _, leads := m.n.consensus.Ready(); leads && m.store.Now().Sub(record.Weakened) <= weakenedFor {
		b.Weakened = m.timeOfDay(record.Weakened)
	}
	return health.OfBackups(b)
}

// watchShared finds out whether this node's target is the one at which the leader saves.
func (m *backupMonitor) watchShared(ctx context.Context) {
	var full string
	var next, followed time.Time
	misses := 0
	for wait.For(ctx, sharedPoll) {
		if _, leads := m.n.consensus.Ready(); leads { // it sees its own files
			if time.Since(followed) > sharedHandover {
				misses = 0
				m.unshared.Store(nil)
			}
			continue
		}
		followed = time.Now()
		record, _ := m.n.fsm.BackupRecord()
		if record.Checked.Full == "" || record.Checked.Full == full && time.Now().Before(next) {
			continue
		}
		full = record.Checked.Full
		problem, replaced := m.lookFor(ctx, full)
		if problem == "" {
			misses = 0
			next = time.Now().Add(sharedEvery)
			m.unshared.Store(nil)
			continue
		}
		// A network directory can show a file late. A backup that was pruned stays in the record until the next check.
		misses++
		next = time.Now().Add(min(time.Duration(misses-1)*sharedPoll, time.Minute))
		if misses > 1 && !replaced || misses > int(time.Minute/sharedPoll) {
			m.unshared.Store(&problem)
		}
	}
}

// lookFor returns why this node can't see a full backup, or "". replaced reports whether it sees a later one.
func (m *backupMonitor) lookFor(ctx context.Context, full string) (problem string, replaced bool) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	names, err := m.target.List(ctx, "sett-"+m.store.ClusterID())
	if err != nil {
		return "this node can't read the backup target: " + err.Error(), false
	}
	i, found := slices.BinarySearch(names, full)
	if found {
		return "", false
	}
	return fmt.Sprintf("this node's backup target %q lacks another node's %s, so it is not shared",
		m.n.cfg.BackupTarget, full), i < len(names)
}

func (m *backupMonitor) Flush(ctx context.Context) error {
	if m.target == nil {
		return nil
	}
	return m.n.backups.Flush(ctx)
}

func (m *backupMonitor) BackupNow(ctx context.Context) (saved kv.SavedBackup, err error) {
	switch {
	case m.target == nil:
		return saved, kv.NotApplied(kv.CodeConflict, "the leader %s has no backup-target; set it on all nodes", m.n.cfg.ID)
	case !m.store.keysKnown():
		return saved, kv.NotApplied(kv.CodeNotReady, "the nodes have not compared their backup settings yet; retry")
	}
	saved, err = m.n.backups.BackupNow(ctx)
	switch {
	case err == nil:
		return saved, nil
	case ctx.Err() != nil:
		return saved, kv.Unknown(err, "the wait for the full backup has ended; check the target")
	}
	return saved, kv.NotApplied(kv.CodeConflict, "the backup target has no new backup that can be restored: %v", err)
}
