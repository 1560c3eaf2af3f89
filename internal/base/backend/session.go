package backend

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/base/expect"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/kv"
)

// Session executes the operations of one caller, and rejects what the caller may not do. All methods are safe for
// concurrent use and return when their context ends. Each error is a *kv.Error, whose outcome says whether a write was
// applied. The *kv.Trace is never nil, and the context of an operation carries its Call.
type Session interface {
	// Begin begins to execute t. It neither waits nor fails. call must not change until the write has its result.
	Begin(call *Call, t kv.Txn, w *kv.Trace) Write
	// ChangePolicyIf sets or drops a policy, and SetQuotaIf replaces a quota, in one step with the check of cond.
	ChangePolicyIf(ctx context.Context, cond expect.Condition, c kv.AccessChange, once kv.Idempotency, w *kv.Trace) (
		replayed bool, err error)
	SetQuotaIf(ctx context.Context, cond expect.Condition, q kv.DirectoryQuota, once kv.Idempotency, w *kv.Trace) (
		replayed bool, err error)
	// RestoreWithAccess is Restore or RestoreExactly, in one step with changes of the tokens and policies.
	RestoreWithAccess(ctx context.Context, b kv.BackupFiles, exact bool, access []kv.AccessChange, w *kv.Trace) (
		kv.Restored, error)

	ReleasedSession
	HistoryReader
	Identifier
	ExactRestorer
	Leaser
	Users
	Extensions
}

// Extensions has the operations that only package replica implements. It may grow.
type Extensions interface {
	// List is like Scan, for a range that the caller may want to count.
	List(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Listing, error)
	// WatchDozing is like Watch, for a caller that has no goroutine for each watcher.
	WatchDozing(ctx context.Context, q kv.Watch) (Dozer, error)
	// CompactOnce is like Compact, but rejects a revision that is not above those of earlier calls.
	CompactOnce(ctx context.Context, rev kv.Revision, w *kv.Trace) (kv.Compaction, kv.Revision, error)
	// CompactAll removes all history that no pin holds.
	CompactAll(ctx context.Context, w *kv.Trace) (kv.Compaction, error)
	// WholeBackupAt reads a backup that begins with all leases, together with the tokens and policies.
	WholeBackupAt(ctx context.Context, level kv.Consistency, w *kv.Trace) (kv.Backup, kv.AccessState, error)
	// BackupNow saves a full backup at the backup target. It waits for a leader until begin.
	BackupNow(ctx context.Context, begin time.Time, w *kv.Trace) (kv.SavedBackup, error)
	// Restores describes the cluster's restores, and RecordRolling replaces the record of a rolling one.
	Restores(ctx context.Context, w *kv.Trace) (kv.Restores, error)
	RecordRolling(ctx context.Context, r kv.RollingRecord, w *kv.Trace) error

	// CountJobs returns the status of a queue without holders and dead jobs. Queues returns that of several.
	CountJobs(ctx context.Context, queue string, w *kv.Trace) (kv.QueueStatus, kv.Revision, error)
	Queues(ctx context.Context, q kv.QueuesQuery, w *kv.Trace) (kv.QueueList, kv.Revision, error)

	// Standby describes the role of the cluster. Follow makes it a standby, and Switch takes a step of its switch.
	Standby(ctx context.Context, w *kv.Trace) (kv.StandbyStatus, error)
	Follow(ctx context.Context, source kv.StandbySource, w *kv.Trace) (kv.StandbyStatus, error)
	Switch(ctx context.Context, s kv.Switch, w *kv.Trace) (kv.StandbyStatus, error)

	// RevisionAt returns the newest revision that was made by the time of day at.
	RevisionAt(ctx context.Context, at time.Time, o kv.ReadOptions, w *kv.Trace) (kv.Revision, error)
	// Changes returns a page of the revisions that q selects, and PlanUndo plans to take such revisions back.
	Changes(ctx context.Context, q kv.ChangesQuery, admit kv.Admit, w *kv.Trace) (kv.Changes, error)
	PlanUndo(ctx context.Context, q kv.Undo, w *kv.Trace) (undo.Plan, error)

	// Supply returns a part of the state to a standby, and Obey carries out the order of one that switches.
	Supply(ctx context.Context, q pair.Query, w *kv.Trace) (pair.Feed, error)
	Obey(ctx context.Context, o pair.Order, w *kv.Trace) (pair.Receipt, error)

	// Init makes one attempt to form a cluster of at least that many nodes, or with 0 of all in join.
	Init(ctx context.Context, nodes int) (formed bool, err error)
	// Roster returns the members with their numbers. ChangeRoster changes one member, and returns all.
	Roster(ctx context.Context, level kv.Consistency) ([]kv.RosterEntry, error)
	ChangeRoster(ctx context.Context, c kv.RosterChange, w *kv.Trace) ([]kv.RosterEntry, error)
}

// HistoryReader reads a page of the changes of a key.
type HistoryReader interface {
	History(ctx context.Context, q kv.HistoryQuery, admit kv.Admit, w *kv.Trace) (kv.History, error)
}

// Identifier describes the caller.
type Identifier interface {
	Identity(ctx context.Context) (kv.Identity, error)
}

// ExactRestorer restores a backup with its revisions.
type ExactRestorer interface {
	RestoreExactly(ctx context.Context, b kv.BackupFiles, w *kv.Trace) (kv.Restored, error)
}

// Leaser has the operations on leases. They return the store's revision too, also together with kv.NoLease.
type Leaser interface {
	Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (
		l kv.Lease, rev kv.Revision, replayed bool, err error)
	Renew(ctx context.Context, id kv.LeaseID, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency, w *kv.Trace) (
		rev kv.Revision, replayed bool, err error)
	Lease(ctx context.Context, id kv.LeaseID, keys bool, admit kv.Admit, w *kv.Trace) (kv.Lease, kv.Revision, error)
	Leases(ctx context.Context, after kv.LeaseID, limit int, w *kv.Trace) (
		list []kv.Lease, more bool, rev kv.Revision, err error)
}

// Users has the operations on users.
type Users interface {
	AccessState(ctx context.Context, w *kv.Trace) (kv.AccessState, error)
	OwnAccess(ctx context.Context, w *kv.Trace) ([]kv.Policy, []kv.Token, error)
	HashPassword(ctx context.Context, password string) (string, error)
	UserMay(ctx context.Context, p kv.Permission) error
}

// Dozer is a kv.Watcher that can wait without a goroutine, whose stack takes more memory than all the rest of a watch.
type Dozer interface {
	kv.Watcher
	kv.Positioner
	// Doze reports whether Next would only wait. If so, resume is called once when that may no longer hold; it must not
	// block. Until then the watcher counts as one whose Next waits. Whoever ends ctx must then call Rouse. After the
	// first call of Doze, Next returns the zero batch instead of waiting for a change.
	Doze(ctx context.Context, resume func()) bool
	// Rouse resumes the watcher if it dozes. Any goroutine may call it.
	Rouse()
}
