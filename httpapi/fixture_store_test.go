package httpapi_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/replica"
)

// errGoOn makes a hook of a store pass its call on to the node.
var errGoOn = errors.New("go on")

// session lets store embed a Session beside the Replica, which has a method of that name.
type session = replica.Session

// store decorates the Store and the Session of a real node. It records calls, and adds what a healthy single node can't give
// on demand: faults, stalls, another leader, and other members.
type store struct {
	*replica.Replica
	*session
	t    testing.TB
	node *node.Node

	// The result of a hook replaces the node's, unless the hook returns errGoOn.
	onTxn   func(ctx context.Context, t kv.Txn) (kv.TxnResult, error)
	onGet   func(ctx context.Context, key string, o kv.ReadOptions) (kv.Item, kv.Revision, error)
	onScan  func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (kv.Scanner, error)
	onWatch func(ctx context.Context, w kv.Watch) (kv.Watcher, error)
	// wrapWrite decorates the node's writes.
	wrapWrite func(backend.Write, kv.Txn) backend.Write

	// The zero value of each of these leaves the node's behaviour as it is.
	fail         error // of every operation
	breakBackup  error // ends backups after their last entry
	live, absent error
	checks       []kv.Check
	panics       bool // Status, StorageStats and Cluster panic
	leader       *kv.LeaderInfo
	behind       kv.Revision // revisions that n1 has not applied yet
	level        uint64      // the feature level in Status
	caller       string
	stats        *kv.StorageStats
	phase        kv.StandbyPhase

	pin string // see withPin

	watchers atomic.Int64
	staged   atomic.Int64 // writes
	mu       sync.Mutex
	txns     []kv.Txn
	reads    []kv.ReadOptions
	calls    []string // changes of the membership
	added    []string // ids of members
}

// write executes ops at the node, past the server and the hooks.
func (s *store) write(ops ...kv.Op) {
	s.t.Helper()
	if _, err := s.session.Txn(context.Background(), kv.Txn{Then: ops}, new(kv.Trace)); err != nil {
		s.t.Errorf("write to the node: %v", err)
	}
}

// set puts items at one revision.
func (s *store) set(items ...kv.Item) {
	s.t.Helper()
	var ops []kv.Op
	for _, it := range items {
		ops = append(ops, kv.Op{Kind: kv.OpPut, Key: it.Key, Value: it.Value, ContentType: it.ContentType, ExpiresAt: it.ExpiresAt})
	}
	s.write(ops...)
}

// reset deletes every key.
func (s *store) reset() { s.write(kv.Op{Kind: kv.OpDeleteRange}) }

// compact removes the history before rev.
func (s *store) compact(rev kv.Revision) {
	s.t.Helper()
	if _, err := s.session.Compact(s.t.Context(), rev, new(kv.Trace)); err != nil {
		s.t.Fatal(err)
	}
}

// item returns a key from the node. The value of a missing key is "(none)".
func (s *store) item(key string) kv.Item {
	s.t.Helper()
	it, _, err := s.session.Get(s.t.Context(), key, kv.ReadOptions{}, nil, new(kv.Trace))
	if errors.Is(err, kv.ErrNotFound) {
		return kv.Item{Value: []byte("(none)")}
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return it
}

func (s *store) value(key string) string { return string(s.item(key).Value) }

// pins returns the node's pins.
func (s *store) pins() []kv.Pin {
	s.t.Helper()
	pins, err := s.session.Pins(s.t.Context(), kv.ReadOptions{}, new(kv.Trace))
	if err != nil {
		s.t.Fatal(err)
	}
	return pins
}

// withPin replaces "{pin}" in text by the id of the node's oldest pin, or else by the id that it used last.
func (s *store) withPin(text string) string {
	if !strings.Contains(text, "{pin}") {
		return text
	}
	if pins := s.pins(); len(pins) > 0 {
		s.pin = pins[0].ID
	}
	return strings.ReplaceAll(text, "{pin}", s.pin)
}

// record appends v to one of the store's lists.
func record[T any](s *store, list *[]T, v T) {
	s.mu.Lock()
	defer s.mu.Unlock()
	*list = append(*list, v)
}

func (s *store) txnCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.txns)
}

func (s *store) watching() int { return int(s.watchers.Load()) }

// lead makes n1 report another leader; "" means that there is none.
func (s *store) lead(id, addr string) { s.leader = &kv.LeaderInfo{ID: id, HTTPAddr: addr} }

// relabel credits the leader of lead with the work that the node did as the leader.
func (s *store) relabel(w *kv.Trace) {
	if s.leader != nil && w.By != "" {
		w.By = s.leader.ID
	}
}

func (s *store) Leader() (kv.LeaderInfo, bool) {
	if s.leader == nil {
		return s.Replica.Leader()
	}
	return *s.leader, *s.leader != kv.LeaderInfo{}
}

func (s *store) AwaitLeader(context.Context) (kv.LeaderInfo, error) {
	if l, ok := s.Leader(); ok {
		return l, nil
	}
	return kv.LeaderInfo{}, kv.NotApplied(kv.CodeNoLeader, "there is no leader")
}

func (s *store) Revision() kv.Revision { return s.Replica.Revision() - s.behind }
func (s *store) Caller() string        { return cmp.Or(s.caller, s.session.Caller()) }
func (s *store) Live() error           { return cmp.Or(s.live, s.Replica.Live()) }
func (s *store) Absent() error         { return cmp.Or(s.absent, s.Replica.Absent()) }

func (s *store) Ready() []kv.Check {
	if s.checks != nil {
		return s.checks
	}
	return s.Replica.Ready()
}

func (s *store) mayPanic() {
	if s.panics {
		panic("a bug with a secret in it")
	}
}

func (s *store) Cluster(ctx context.Context) kv.ClusterInfo {
	s.mayPanic()
	return s.Replica.Cluster(ctx)
}

func (s *store) Status() kv.Status {
	s.mayPanic()
	status := s.Replica.Status()
	status.FeatureLevel = cmp.Or(s.level, status.FeatureLevel)
	return status
}

func (s *store) StorageStats() kv.StorageStats {
	if s.mayPanic(); s.stats != nil {
		return *s.stats
	}
	return s.Replica.StorageStats()
}

// Begin returns the node's own write, unless a fault or onTxn may replace the result.
func (s *store) Begin(call *backend.Call, t kv.Txn, w *kv.Trace) backend.Write {
	own := recordedWrite{s.session.Begin(call, t, w), s, t, w}
	switch {
	case s.wrapWrite != nil:
		return s.wrapWrite(own, t)
	case s.fail == nil && s.onTxn == nil:
		return own
	}
	return backend.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) {
		if s.fail != nil {
			return kv.TxnResult{}, s.fail
		}
		if r, err := s.onTxn(ctx, t); !errors.Is(err, errGoOn) {
			return r, err
		}
		return own.Result(ctx)
	})
}

type recordedWrite struct {
	backend.Write
	s     *store
	txn   kv.Txn
	trace *kv.Trace
}

func (w recordedWrite) Stage() backend.Staged {
	staged := w.Write.Stage()
	if staged != nil {
		w.s.staged.Add(1)
	}
	return staged
}

func (w recordedWrite) Result(ctx context.Context) (kv.TxnResult, error) {
	record(w.s, &w.s.txns, w.txn)
	defer w.s.relabel(w.trace)
	return w.Write.Result(ctx)
}

func (s *store) Get(ctx context.Context, key string, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.Item, kv.Revision, error) {
	if s.fail != nil {
		return kv.Item{}, 0, s.fail
	}
	if s.onGet != nil {
		if it, rev, err := s.onGet(ctx, key, o); !errors.Is(err, errGoOn) {
			return it, rev, err
		}
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.Get(ctx, key, o, admit, w)
}

func (s *store) View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit kv.Admit, w *kv.Trace) (kv.TxnResult, error) {
	if s.fail != nil {
		return kv.TxnResult{}, s.fail
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.View(ctx, t, o, admit, w)
}

func (s *store) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Scanner, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	if s.onScan != nil {
		if r, err := s.onScan(ctx, q, o); !errors.Is(err, errGoOn) {
			return r, err
		}
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.Scan(ctx, q, o, w)
}

func (s *store) Watch(ctx context.Context, q kv.Watch) (kv.Watcher, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	if s.onWatch != nil {
		if r, err := s.onWatch(ctx, q); !errors.Is(err, errGoOn) {
			return r, err
		}
	}
	w, err := s.session.Watch(ctx, q)
	if err != nil {
		return nil, err
	}
	s.watchers.Add(1)
	return countedWatcher{w, sync.OnceFunc(func() { s.watchers.Add(-1) })}, nil
}

func (s *store) Grant(ctx context.Context, id kv.LeaseID, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (kv.Lease, kv.Revision, bool, error) {
	if s.fail != nil {
		return kv.Lease{}, 0, false, s.fail
	}
	return s.session.Grant(ctx, id, ttl, once, w)
}

func (s *store) Renew(ctx context.Context, id kv.LeaseID, w *kv.Trace) (kv.Lease, kv.Revision, error) {
	if s.fail != nil {
		return kv.Lease{}, 0, s.fail
	}
	return s.session.Renew(ctx, id, w)
}

func (s *store) Revoke(ctx context.Context, id kv.LeaseID, once kv.Idempotency, w *kv.Trace) (kv.Revision, bool, error) {
	if s.fail != nil {
		return 0, false, s.fail
	}
	return s.session.Revoke(ctx, id, once, w)
}

func (s *store) Lease(ctx context.Context, id kv.LeaseID, keys bool, admit kv.Admit, w *kv.Trace) (kv.Lease, kv.Revision, error) {
	if s.fail != nil {
		return kv.Lease{}, 0, s.fail
	}
	return s.session.Lease(ctx, id, keys, admit, w)
}

func (s *store) Leases(ctx context.Context, after kv.LeaseID, limit int, w *kv.Trace) ([]kv.Lease, bool, kv.Revision, error) {
	if s.fail != nil {
		return nil, false, 0, s.fail
	}
	return s.session.Leases(ctx, after, limit, w)
}

type countedWatcher struct {
	kv.Watcher
	closed func()
}

func (w countedWatcher) Close() {
	w.Watcher.Close()
	w.closed()
}

func (s *store) Backup(ctx context.Context, q kv.BackupQuery, w *kv.Trace) (kv.Backup, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	defer s.relabel(w)
	b, err := s.session.Backup(ctx, q, w)
	if err == nil && s.breakBackup != nil {
		b = brokenBackup{b, s.breakBackup}
	}
	return b, err
}

func (s *store) Restores(context.Context, *kv.Trace) (kv.Restores, error) {
	return kv.Restores{Last: kv.LastRestore{Revision: 1}}, s.fail
}

func (s *store) RecordRolling(context.Context, kv.RollingRecord, *kv.Trace) error { return s.fail }

func (s *store) BackupNow(context.Context, time.Time, *kv.Trace) (kv.SavedBackup, error) {
	if s.fail != nil {
		return kv.SavedBackup{}, s.fail
	}
	return kv.SavedBackup{File: "sett-c1-20300301T000004Z.backup", Revision: 1}, nil
}

func (s *store) WholeBackupAt(ctx context.Context, c kv.Consistency, w *kv.Trace) (kv.Backup, kv.AccessState, error) {
	if s.fail != nil {
		return nil, kv.AccessState{}, s.fail
	}
	defer s.relabel(w)
	return s.session.WholeBackupAt(ctx, c, w)
}

type brokenBackup struct {
	kv.Backup
	err error
}

func (b brokenBackup) Err() error { return b.err }

func (s *store) Restore(ctx context.Context, b kv.BackupFiles, w *kv.Trace) (kv.Restored, error) {
	if s.fail != nil {
		return kv.Restored{}, s.fail
	}
	defer s.relabel(w)
	return s.session.Restore(ctx, b, w)
}

func (s *store) Compact(ctx context.Context, rev kv.Revision, w *kv.Trace) (kv.Compaction, error) {
	if s.fail != nil {
		return kv.Compaction{}, s.fail
	}
	defer s.relabel(w)
	return s.session.Compact(ctx, rev, w)
}

func (s *store) Pin(ctx context.Context, rev kv.Revision, ttl time.Duration, once kv.Idempotency, w *kv.Trace) (kv.Pin, bool, error) {
	if s.fail != nil {
		return kv.Pin{}, false, s.fail
	}
	defer s.relabel(w)
	return s.session.Pin(ctx, rev, ttl, once, w)
}

func (s *store) Unpin(ctx context.Context, id string, once kv.Idempotency, w *kv.Trace) (bool, error) {
	if s.fail != nil {
		return false, s.fail
	}
	defer s.relabel(w)
	return s.session.Unpin(ctx, id, once, w)
}

func (s *store) Pins(ctx context.Context, o kv.ReadOptions, w *kv.Trace) ([]kv.Pin, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.Pins(ctx, o, w)
}

func (s *store) SetSettings(ctx context.Context, c kv.SettingsChange, w *kv.Trace) (kv.ClusterSettings, error) {
	if s.fail != nil {
		return kv.ClusterSettings{}, s.fail
	}
	defer s.relabel(w)
	return s.session.SetSettings(ctx, c, w)
}

func (s *store) Queues(ctx context.Context, q kv.QueuesQuery, w *kv.Trace) (kv.QueueList, kv.Revision, error) {
	if s.fail != nil {
		return kv.QueueList{}, 0, s.fail
	}
	return s.session.Queues(ctx, q, w)
}

func (s *store) Usage(ctx context.Context, q kv.UsageQuery, w *kv.Trace) ([]kv.Usage, string, kv.Revision, error) {
	if s.fail != nil {
		return nil, "", 0, s.fail
	}
	defer s.relabel(w)
	return s.session.Usage(ctx, q, w)
}

func (s *store) Quotas(ctx context.Context, w *kv.Trace) ([]kv.DirectoryQuota, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	defer s.relabel(w)
	return s.session.Quotas(ctx, w)
}

func (s *store) SetQuota(ctx context.Context, q kv.DirectoryQuota, w *kv.Trace) error {
	if s.fail != nil {
		return s.fail
	}
	defer s.relabel(w)
	return s.session.SetQuota(ctx, q, w)
}

func (s *store) Access(ctx context.Context, w *kv.Trace) ([]kv.Policy, []kv.Token, error) {
	if s.fail != nil {
		return nil, nil, s.fail
	}
	defer s.relabel(w)
	return s.session.Access(ctx, w)
}

func (s *store) AccessState(ctx context.Context, w *kv.Trace) (kv.AccessState, error) {
	if s.fail != nil {
		return kv.AccessState{}, s.fail
	}
	defer s.relabel(w)
	return s.session.AccessState(ctx, w)
}

func (s *store) ChangeAccess(ctx context.Context, c kv.AccessChange, once kv.Idempotency, w *kv.Trace) (bool, error) {
	if s.fail != nil {
		return false, s.fail
	}
	defer s.relabel(w)
	return s.session.ChangeAccess(ctx, c, once, w)
}

func (s *store) Snapshot(ctx context.Context) (uint64, error) {
	if s.fail != nil {
		return 0, s.fail
	}
	return s.session.Snapshot(ctx)
}

func (s *store) May(ctx context.Context, p kv.Permission) error {
	if s.fail != nil {
		return s.fail
	}
	return s.session.May(ctx, p)
}

// changeMembers records a change of the membership instead of making it, because there is no second node.
func (s *store) changeMembers(w *kv.Trace, what ...any) error {
	l, _ := s.Leader()
	w.By = l.ID
	record(s, &s.calls, strings.TrimSuffix(fmt.Sprintln(what...), "\n"))
	return s.fail
}

func (s *store) AddMember(_ context.Context, spec kv.MemberSpec, w *kv.Trace) (kv.Member, bool, error) {
	added := !slices.Contains(s.added, spec.ID)
	s.added = append(s.added, spec.ID)
	return kv.Member{ID: spec.ID, RaftAddr: spec.RaftAddr, HTTPAddr: spec.HTTPAddr, Voter: spec.Voter}, added, s.changeMembers(w, "add", spec.ID, spec.Voter)
}

func (s *store) RemoveMember(_ context.Context, id string, force bool, w *kv.Trace) error {
	return s.changeMembers(w, "remove", id, force)
}

func (s *store) Promote(_ context.Context, id string, w *kv.Trace) (kv.Member, error) {
	return kv.Member{ID: id, Voter: true}, s.changeMembers(w, "promote", id)
}

func (s *store) Demote(_ context.Context, id string, force bool, w *kv.Trace) (kv.Member, error) {
	return kv.Member{ID: id}, s.changeMembers(w, "demote", id, force)
}

func (s *store) Transfer(_ context.Context, to string, w *kv.Trace) (string, error) {
	return cmp.Or(to, "n2"), s.changeMembers(w, "transfer", to)
}

// backupFile returns a full backup of another cluster, with one key.
func backupFile(t testing.TB) string {
	t.Helper()
	f := newFixture(t)
	put(t, f, "a")
	return f.do(t, "GET", "/v1/snapshot", "").Body.String()
}

func (s *store) Init(context.Context, int) (bool, error) {
	if s.fail != nil {
		return false, s.fail
	}
	return true, nil
}
