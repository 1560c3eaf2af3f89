package httpapi

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/internal/base/expect"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/kv"
)

// Other modules implement Session and Store, so these interfaces can't grow. This file adapts them to the complete
// ones of package backend. A node has a Config.Gate, and passes no request about data through the adapter.

// Session executes the operations of one caller, and rejects what the caller may not do. Package replica implements it.
type Session interface {
	backend.ReleasedSession
	// Txn executes t. If it fails and the result's Revision is not zero, the transaction was decided at that revision.
	Txn(ctx context.Context, t kv.Txn, w *kv.Trace) (kv.TxnResult, error)
}

// Store describes the cluster and this node.
type Store interface {
	backend.ReleasedStore
	Cluster(ctx context.Context) kv.ClusterInfo
	// Leader returns the leader that this node knows. AwaitLeader waits until it knows a leader with an HTTP address.
	Leader() (l kv.LeaderInfo, ok bool)
	AwaitLeader(ctx context.Context) (kv.LeaderInfo, error)
	// StorageStats describes this node's databases. It reads their directories, but no data.
	StorageStats() kv.StorageStats
	// Live returns the reason why the process should be restarted, or nil if it is healthy.
	Live() error
	// Ready returns the readiness checks in the order in which they are shown. The node is ready if all are OK.
	Ready() []kv.Check
	// Revision returns the newest revision that this node has applied.
	Revision() kv.Revision
}

type foreignSession struct {
	Session
	backend.HistoryReader
	backend.Identifier
	backend.ExactRestorer
	backend.Leaser
	backend.Users
	backend.Extensions
}

func completeSession(s Session) backend.Session {
	return &foreignSession{
		s,
		partOf[backend.HistoryReader](s, unsupported{}),
		partOf[backend.Identifier](s, unsupported{}),
		partOf[backend.ExactRestorer](s, unsupported{}),
		partOf[backend.Leaser](s, unsupported{}),
		partOf[backend.Users](s, unsupported{}),
		partOf[backend.Extensions](s, unsupported{}),
	}
}

// Begin always calls Txn. A session that embeds a *replica.Session has a Begin too, but that one would bypass the rules
// which the session has added to Txn.
func (s *foreignSession) Begin(_ *backend.Call, t kv.Txn, w *kv.Trace) backend.Write {
	return backend.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) { return s.Txn(ctx, t, w) })
}

// Scan rejects patterns, and Watch the options that are as new. A Session that does not know them would ignore them,
// or pass them on unchecked.
func (s *foreignSession) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Scanner, error) {
	if q.Match != nil {
		return nil, errUnsupported()
	}
	return s.Session.Scan(ctx, q, o, w)
}

func (s *foreignSession) Watch(ctx context.Context, q kv.Watch) (kv.Watcher, error) {
	if q.Initial || q.Match != nil || q.Ranges()[0] != q.Range {
		return nil, errUnsupported()
	}
	return s.Session.Watch(ctx, q)
}

// ChangePolicyIf calls ChangeAccess, as Begin calls Txn. The check and the change are therefore two steps.
func (s *foreignSession) ChangePolicyIf(
	ctx context.Context, cond expect.Condition, c kv.AccessChange, once kv.Idempotency, w *kv.Trace,
) (replayed bool, err error) {
	policies, _, err := s.Access(ctx, w)
	if err != nil {
		return false, err
	}
	var current expect.Tag
	for _, p := range policies {
		if p.Name == c.DropPolicy || c.SetPolicy != nil && p.Name == c.SetPolicy.Name {
			current = expect.PolicyTag(&p)
		}
	}
	if e := cond.Check("policy", current); e != nil {
		return false, e
	}
	return s.ChangeAccess(ctx, c, once, w)
}

// SetQuotaIf calls SetQuota in the same way.
func (s *foreignSession) SetQuotaIf(
	ctx context.Context, cond expect.Condition, q kv.DirectoryQuota, _ kv.Idempotency, w *kv.Trace,
) (replayed bool, err error) {
	quotas, err := s.Quotas(ctx, w)
	if err != nil {
		return false, err
	}
	var current expect.Tag
	for _, other := range quotas {
		if other.Directory == q.Directory {
			current = expect.QuotaTag(other)
		}
	}
	if e := cond.Check("quota", current); e != nil {
		return false, e
	}
	return false, s.SetQuota(ctx, q, w)
}

// RestoreWithAccess is rejected, because it would bypass the session's rules for Restore and ChangeAccess.
func (*foreignSession) RestoreWithAccess(
	context.Context, kv.BackupFiles, bool, []kv.AccessChange, *kv.Trace,
) (kv.Restored, error) {
	return kv.Restored{}, errUnsupported()
}

type foreignStore struct {
	Store
	backend.Collector
	backend.Authenticator
	backend.Clustered
	backend.Leveled
	backend.Paired
}

func completeStore(s Store) backend.Store {
	return &foreignStore{
		s,
		partOf[backend.Collector](s, unsupported{}),
		partOf[backend.Authenticator](s, unsupported{}),
		partOf[backend.Clustered](s, unsupported{}),
		partOf[backend.Leveled](s, unsupported{}),
		partOf[backend.Paired](s, unsupported{}),
	}
}

// partOf returns v if v implements Part, and otherwise the fallback.
func partOf[Part any](v any, fallback Part) Part {
	if p, ok := v.(Part); ok {
		return p
	}
	return fallback
}

// unsupported is the fallback for all parts. It rejects every operation.
type unsupported struct{}

func errUnsupported() error {
	return kv.Errorf(kv.CodeNotFound, "this server does not support the operation")
}
func errNoUsers() error { return kv.Errorf(kv.CodeNotFound, "this server has no users") }

func (unsupported) Health(context.Context) kv.ClusterHealth { return kv.ClusterHealth{} }
func (unsupported) ClusterID() string                       { return "" }
func (unsupported) FeatureLevel() uint64                    { return 0 }
func (unsupported) StandbyPhase() kv.StandbyPhase           { return kv.StandbyNone }

func (unsupported) List(context.Context, kv.Scan, kv.ReadOptions, *kv.Trace) (kv.Listing, error) {
	return nil, errUnsupported()
}

func (unsupported) WatchDozing(context.Context, kv.Watch) (backend.Dozer, error) {
	return nil, errUnsupported()
}

func (unsupported) CompactOnce(context.Context, kv.Revision, *kv.Trace) (kv.Compaction, kv.Revision, error) {
	return kv.Compaction{}, 0, errUnsupported()
}

func (unsupported) CompactAll(context.Context, *kv.Trace) (kv.Compaction, error) {
	return kv.Compaction{}, errUnsupported()
}

func (unsupported) Init(context.Context, int) (bool, error) { return false, errUnsupported() }

func (unsupported) BackupNow(context.Context, time.Time, *kv.Trace) (kv.SavedBackup, error) {
	return kv.SavedBackup{}, errUnsupported()
}

func (unsupported) Restores(context.Context, *kv.Trace) (kv.Restores, error) {
	return kv.Restores{}, errUnsupported()
}

func (unsupported) RecordRolling(context.Context, kv.RollingRecord, *kv.Trace) error {
	return errUnsupported()
}

func (unsupported) CountJobs(context.Context, string, *kv.Trace) (kv.QueueStatus, kv.Revision, error) {
	return kv.QueueStatus{}, 0, errUnsupported()
}

func (unsupported) Queues(context.Context, kv.QueuesQuery, *kv.Trace) (kv.QueueList, kv.Revision, error) {
	return kv.QueueList{}, 0, errUnsupported()
}

func (unsupported) Supply(context.Context, pair.Query, *kv.Trace) (pair.Feed, error) {
	return nil, errUnsupported()
}

func (unsupported) Obey(context.Context, pair.Order, *kv.Trace) (pair.Receipt, error) {
	return pair.Receipt{}, errUnsupported()
}

func (unsupported) Standby(context.Context, *kv.Trace) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{}, errUnsupported()
}

func (unsupported) Follow(context.Context, kv.StandbySource, *kv.Trace) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{}, errUnsupported()
}

func (unsupported) Switch(context.Context, kv.Switch, *kv.Trace) (kv.StandbyStatus, error) {
	return kv.StandbyStatus{}, errUnsupported()
}

func (unsupported) RevisionAt(context.Context, time.Time, kv.ReadOptions, *kv.Trace) (kv.Revision, error) {
	return 0, errUnsupported()
}

func (unsupported) Changes(context.Context, kv.ChangesQuery, kv.Admit, *kv.Trace) (kv.Changes, error) {
	return kv.Changes{}, errUnsupported()
}

func (unsupported) PlanUndo(context.Context, kv.Undo, *kv.Trace) (undo.Plan, error) {
	return undo.Plan{}, errUnsupported()
}

func (unsupported) Roster(context.Context, kv.Consistency) ([]kv.RosterEntry, error) {
	return nil, errUnsupported()
}

func (unsupported) ChangeRoster(context.Context, kv.RosterChange, *kv.Trace) ([]kv.RosterEntry, error) {
	return nil, errUnsupported()
}

func (unsupported) History(context.Context, kv.HistoryQuery, kv.Admit, *kv.Trace) (kv.History, error) {
	return kv.History{}, errUnsupported()
}

func (unsupported) Identity(context.Context) (kv.Identity, error) {
	return kv.Identity{}, errUnsupported()
}

func (unsupported) RestoreExactly(context.Context, kv.BackupFiles, *kv.Trace) (kv.Restored, error) {
	return kv.Restored{}, errUnsupported()
}

func (unsupported) WholeBackupAt(context.Context, kv.Consistency, *kv.Trace) (kv.Backup, kv.AccessState, error) {
	return nil, kv.AccessState{}, errUnsupported()
}

func (unsupported) Grant(
	context.Context, kv.LeaseID, time.Duration, kv.Idempotency, *kv.Trace,
) (kv.Lease, kv.Revision, bool, error) {
	return kv.Lease{}, 0, false, errUnsupported()
}

func (unsupported) Renew(context.Context, kv.LeaseID, *kv.Trace) (kv.Lease, kv.Revision, error) {
	return kv.Lease{}, 0, errUnsupported()
}

func (unsupported) Revoke(context.Context, kv.LeaseID, kv.Idempotency, *kv.Trace) (kv.Revision, bool, error) {
	return 0, false, errUnsupported()
}

func (unsupported) Lease(context.Context, kv.LeaseID, bool, kv.Admit, *kv.Trace) (kv.Lease, kv.Revision, error) {
	return kv.Lease{}, 0, errUnsupported()
}

func (unsupported) Leases(context.Context, kv.LeaseID, int, *kv.Trace) ([]kv.Lease, bool, kv.Revision, error) {
	return nil, false, 0, errUnsupported()
}

func (unsupported) AccessState(context.Context, *kv.Trace) (kv.AccessState, error) {
	return kv.AccessState{}, errNoUsers()
}

func (unsupported) OwnAccess(context.Context, *kv.Trace) ([]kv.Policy, []kv.Token, error) {
	return nil, nil, errNoUsers()
}

func (unsupported) HashPassword(context.Context, string) (string, error) {
	return "", errNoUsers()
}

func (unsupported) UserMay(context.Context, kv.Permission) error {
	return errNoUsers()
}

func (unsupported) Login(context.Context, string, string, string) (string, error) {
	return "", errNoUsers()
}

func (unsupported) AuthStatus(context.Context) (bool, uint64, error) {
	return false, 0, errNoUsers()
}
