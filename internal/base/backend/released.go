package backend

import (
	"context"
	"time"

	"github.com/settkv/sett/kv"
)

// ReleasedSession has the methods that Session shares with httpapi.Session. Other modules implement that interface, so
// ReleasedSession must not change.
type ReleasedSession interface {
	// Get reads one key. It returns the revision at which the result is valid, also together with kv.ErrNotFound.
	// It calls admit before it reads the value, and returns its error.
	Get(ctx context.Context, key string, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.Item, kv.Revision, error)
	// Scan reads a range at one revision. The caller must close the scanner. ctx bounds only the start.
	Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Scanner, error)
	// Backup reads a backup of the data from this node. The caller must close it. ctx bounds only the start.
	Backup(ctx context.Context, q kv.BackupQuery, w *kv.Trace) (kv.Backup, error)
	// Restore replaces all data by the content of b, which it reads to its end. If it fails, the old data stays.
	Restore(ctx context.Context, b kv.BackupFiles, w *kv.Trace) (kv.Restored, error)
	// View evaluates t, which must be read-only, at one revision. The result names that revision. It calls admit
	// before it reads each item, and returns its error.
	View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.TxnResult, error)
	// Watch follows changes. The caller must close the watcher. ctx bounds only the start.
	Watch(ctx context.Context, w kv.Watch) (kv.Watcher, error)

	// Compact removes the history below rev that no pin holds.
	Compact(ctx context.Context, rev kv.Revision, w *kv.Trace) (kv.Compaction, error)
	// Pin holds the history from rev on for ttl, and Unpin ends a pin. replayed reports whether the result, which may be
	// an error, is that of an earlier request with the same idempotency key.
	Pin(ctx context.Context, rev kv.Revision, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (
		p kv.Pin, replayed bool, err error)
	Unpin(ctx context.Context, id string, once kv.Idempotency, w *kv.Trace) (replayed bool, err error)
	// Pins returns the pins in the order of their creation. It ignores o.Revision.
	Pins(ctx context.Context, o kv.ReadOptions, w *kv.Trace) ([]kv.Pin, error)
	// SetSettings changes some cluster settings and returns all settings in force.
	SetSettings(ctx context.Context, c kv.SettingsChange, w *kv.Trace) (kv.ClusterSettings, error)
	// Usage returns the usage of the directories of q, and the start of the next page, or "" after the last.
	Usage(ctx context.Context, q kv.UsageQuery, w *kv.Trace) (list []kv.Usage, next string, rev kv.Revision, err error)
	Quotas(ctx context.Context, w *kv.Trace) ([]kv.DirectoryQuota, error)
	SetQuota(ctx context.Context, q kv.DirectoryQuota, w *kv.Trace) error
	// Access returns all policies and tokens, and ChangeAccess changes them.
	Access(ctx context.Context, w *kv.Trace) ([]kv.Policy, []kv.Token, error)
	ChangeAccess(ctx context.Context, c kv.AccessChange, once kv.Idempotency, w *kv.Trace) (replayed bool, err error)

	// Changes of the membership succeed if there is nothing left to do. AddMember then returns false for added.
	AddMember(ctx context.Context, spec kv.MemberSpec, w *kv.Trace) (m kv.Member, added bool, err error)
	// RemoveMember and Demote fail if they would leave fewer live voters than a quorum, unless force is set.
	RemoveMember(ctx context.Context, id string, force bool, w *kv.Trace) error
	Promote(ctx context.Context, id string, w *kv.Trace) (kv.Member, error)
	Demote(ctx context.Context, id string, force bool, w *kv.Trace) (kv.Member, error)
	// Transfer hands leadership to the member with the id to, or to any member if to is empty. It returns the new
	// leader's id once that member leads.
	Transfer(ctx context.Context, to string, w *kv.Trace) (leader string, err error)

	// Snapshot makes this node take a Raft snapshot and returns the log index that the snapshot covers.
	Snapshot(ctx context.Context) (index uint64, err error)
	// May returns an error if the caller lacks a permission on the cluster.
	May(ctx context.Context, p kv.Permission) error
	// Err returns an error if the caller's token has ended since the login. It never waits.
	Err() error
	// Caller returns the name of the caller's token, or "" while requests need none.
	Caller() string
}

// ReleasedStore has the methods that Store shares with httpapi.Store. It must not change either.
type ReleasedStore interface {
	Status() kv.Status
	// Absent returns the reason why this node serves only the probes, or nil if it is part of its cluster.
	Absent() error
	// Settings returns the cluster settings in force.
	Settings() kv.ClusterSettings
	// Now returns the cluster's time. After a start it may have to wait for a leader.
	Now(ctx context.Context) (time.Time, error)
}
