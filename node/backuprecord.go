package node

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/fsm"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// recordPoll is how often a node compares its backup settings with the cluster's record.
	recordPoll = 250 * time.Millisecond
	// surveyEvery is how often it asks the other members for theirs, while they differ.
	surveyEvery   = 2 * time.Second
	recordTimeout = 5 * time.Second
)

// Secret returns the cluster's keys, or else those of this node.
//
// Invariant (no weaker backup): a node without keys, or with other ones, encrypts to the keys in the cluster's record.
func (s backupStore) Secret() *backup.Secret {
	record, _ := s.n.fsm.BackupRecord()
	if record.Keys == "" {
		return s.own
	}
	keys, err := backup.ParseKeys([]byte(record.Keys))
	if err != nil {
		return &backup.Secret{} // it fails to encrypt
	}
	return keys
}

// keysKnown reports whether Secret is final. It is not before the cluster's first record.
func (s backupStore) keysKnown() bool {
	record, kept := s.n.fsm.BackupRecord()
	return !kept || record.Target != ""
}

// backupRecorder keeps the cluster's record in step with the settings of the nodes, and with the leader's checks.
type backupRecorder struct {
	*backupMonitor
	surveyed time.Time
	checks   uint64 // of this node, when the record last had their result
}

func (r *backupRecorder) run(ctx context.Context) {
	for wait.For(ctx, recordPoll) {
		r.update(ctx)
	}
}

func (r *backupRecorder) update(ctx context.Context) {
	old, kept := r.n.fsm.BackupRecord()
	if !kept {
		return
	}
	next := r.withSettings(ctx, old)
	state := r.own()
	switch checked := next.Checked; {
	case state.Lost:
		next.Checked = fsm.CheckedChain{}
	case state.Revision == 0 || state.Checks == r.checks:
	case state.Revision == checked.Revision && state.Full == checked.Full: // an idle cluster writes nothing
		r.checks = state.Checks
	default:
		next.Target = r.n.cfg.BackupTarget
		next.Checked = fsm.CheckedChain{Full: state.Full, Revision: state.Revision, Time: state.Time.UTC()}
	}
	if next == old {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	err := r.n.replica.Load().RecordBackups(ctx, next)
	if err == nil { // otherwise the next update retries
		r.checks = state.Checks
	}
}

// withSettings returns the record with this node's settings, as far as they count. One node is enough to give the
// cluster a target or keys. To change the keys, or to end either, all members must have the same settings.
func (r *backupRecorder) withSettings(ctx context.Context, record fsm.BackupRecord) fsm.BackupRecord {
	own := fsm.BackupRecord{Version: record.Version, Target: r.n.cfg.BackupTarget, Keys: r.store.own.PublicKeys()}
	_, leads := r.n.consensus.Ready()
	switch {
	case own.Keys == record.Keys && (own.Target == "") == (record.Target == ""):
	case own.Keys != "" && record.Keys == "":
		return own
	case record.Target == "":
		// A member with keys makes the first record, so that no file is saved without them.
		if r.allMembers(ctx, func(m kv.NodeReport) bool { return m.Backups == nil || m.Backups.Keys == "" }) {
			return own
		}
	case leads && r.allMembers(ctx, r.agrees):
		if own.Keys == "" {
			own.Weakened = r.store.Now().UTC()
		}
		return own
	}
	return record
}

// agrees reports whether a member has this node's keys, and a target if this node has one. Its path may differ.
func (r *backupRecorder) agrees(m kv.NodeReport) bool {
	if m.Backups == nil {
		return m.Activity != nil && r.target == nil // a node that is starting reports neither
	}
	return r.target != nil && m.Backups.Keys == r.store.own.Fingerprint()
}

// allMembers reports whether all members pass a test. It returns false if it has asked them a moment ago.
func (r *backupRecorder) allMembers(ctx context.Context, test func(kv.NodeReport) bool) bool {
	if time.Since(r.surveyed) < surveyEvery {
		return false
	}
	r.surveyed = time.Now()
	ctx, cancel := context.WithTimeout(ctx, cluster.ReportTimeout)
	defer cancel()
	reports := r.n.cluster.Reports(ctx)
	return len(reports) > 0 && !slices.ContainsFunc(reports, func(m kv.NodeReport) bool { return !test(m) })
}

// AdvanceClock makes the leader write the record again before it saves a file. That has the time of the last log entry,
// and a chain includes the journals with the time of its full backup. Without a new entry, an idle cluster could not
// leave behind a journal that has other keys.
func (s backupStore) AdvanceClock(ctx context.Context) {
	record, kept := s.n.fsm.BackupRecord()
	_, leads := s.n.consensus.Ready()
	if !kept || !leads {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	_ = s.n.replica.Load().RecordBackups(ctx, record) // a cluster that can't write still needs its backup
}
