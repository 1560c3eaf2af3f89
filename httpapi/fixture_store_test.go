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

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/testnode"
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
	onScan  func(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error)
	onWatch func(ctx context.Context, w kv.Watch) (request.Watcher, error)
	// wrapWrite decorates the node's writes.
	wrapWrite func(replica.Write, kv.Txn) replica.Write

	// The zero value of each of these leaves the node's behaviour as it is.
	fail         error // of every operation
	failLate     error // of the changes of the members and the standby, after the gate has passed them on
	breakBackup  error // ends backups after their last entry
	live, absent error
	checks       []kv.Check
	panics       bool // Status, StorageStats and Cluster panic
	leader       *roster.LeaderInfo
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
	if _, err := s.session.Txn(context.Background(), kv.Txn{Then: ops}, new(request.Trace)); err != nil {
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
	if _, err := s.session.Compact(s.t.Context(), rev, new(request.Trace)); err != nil {
		s.t.Fatal(err)
	}
}

// item returns a key from the node. The value of a missing key is "(none)".
func (s *store) item(key string) kv.Item {
	s.t.Helper()
	it, _, err := s.session.Get(s.t.Context(), key, kv.ReadOptions{}, nil, new(request.Trace))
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
	pins, err := s.session.Pins(s.t.Context(), kv.ReadOptions{}, new(request.Trace))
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
func (s *store) lead(id, addr string) { s.leader = &roster.LeaderInfo{ID: id, HTTPAddr: addr} }

// relabel credits the leader of lead with the work that the node did as the leader.
func (s *store) relabel(w *request.Trace) {
	if s.leader != nil && w.By != "" {
		w.By = s.leader.ID
	}
}

func (s *store) Leader() (roster.LeaderInfo, bool) {
	if s.leader == nil {
		return s.Replica.Leader()
	}
	return *s.leader, *s.leader != roster.LeaderInfo{}
}

func (s *store) AwaitLeader(context.Context) (roster.LeaderInfo, error) {
	if l, ok := s.Leader(); ok {
		return l, nil
	}
	return roster.LeaderInfo{}, kv.NotApplied(kv.CodeNoLeader, "there is no leader")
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
func (s *store) Begin(call *replica.Call, t kv.Txn, w *request.Trace) replica.Write {
	own := recordedWrite{s.session.Begin(call, t, w), s, t, w}
	switch {
	case s.wrapWrite != nil:
		return s.wrapWrite(own, t)
	case s.fail == nil && s.onTxn == nil:
		return own
	}
	return testnode.WriteFunc(func(ctx context.Context) (kv.TxnResult, error) {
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
	replica.Write
	s     *store
	txn   kv.Txn
	trace *request.Trace
}

func (w recordedWrite) Stage() replica.Staged {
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

func (s *store) Get(ctx context.Context, key string, o kv.ReadOptions, admit request.Admit, w *request.Trace) (kv.Item, kv.Revision, error) {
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

func (s *store) View(ctx context.Context, t kv.Txn, o kv.ReadOptions, admit request.Admit, w *request.Trace) (kv.TxnResult, error) {
	if s.fail != nil {
		return kv.TxnResult{}, s.fail
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.View(ctx, t, o, admit, w)
}

func (s *store) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *request.Trace) (request.Scanner, error) {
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

func (s *store) Watch(ctx context.Context, q kv.Watch) (replica.Dozer, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	if s.onWatch != nil {
		if r, err := s.onWatch(ctx, q); !errors.Is(err, errGoOn) {
			return plainWatcher{Watcher: r}, err
		}
	}
	w, err := s.session.Watch(ctx, q)
	if err != nil {
		return nil, err
	}
	s.watchers.Add(1)
	return countedWatcher{w, sync.OnceFunc(func() { s.watchers.Add(-1) })}, nil
}

// plainWatcher is a request.Watcher as a replica.Dozer. The HTTP API calls none of the other methods.
type plainWatcher struct {
	request.Watcher
	withoutDozing
}

type withoutDozing struct{ replica.Dozer }

type countedWatcher struct {
	replica.Dozer
	closed func()
}

func (w countedWatcher) Close() {
	w.Dozer.Close()
	w.closed()
}

func (s *store) Backup(ctx context.Context, q kv.BackupQuery, w *request.Trace) (kv.Backup, error) {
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

func (s *store) BackupNow(context.Context, time.Time, *request.Trace) (kv.SavedBackup, error) {
	if s.fail != nil {
		return kv.SavedBackup{}, s.fail
	}
	return kv.SavedBackup{File: "sett-c1-20300301T000004Z.backup", Revision: 1}, nil
}

type brokenBackup struct {
	kv.Backup
	err error
}

func (b brokenBackup) Err() error { return b.err }

func (s *store) Pins(ctx context.Context, o kv.ReadOptions, w *request.Trace) ([]kv.Pin, error) {
	if s.fail != nil {
		return nil, s.fail
	}
	record(s, &s.reads, o)
	defer s.relabel(w)
	return s.session.Pins(ctx, o, w)
}

func (s *store) RevisionAt(ctx context.Context, at time.Time, o kv.ReadOptions, w *request.Trace) (kv.Revision, error) {
	if s.fail != nil {
		return 0, s.fail
	}
	return s.session.RevisionAt(ctx, at, o, w)
}

func (s *store) May(ctx context.Context, p kv.Permission) error {
	if s.fail != nil {
		return s.fail
	}
	return s.session.May(ctx, p)
}

// changeMembers records a change of the membership instead of making it, because there is no second node.
func (s *store) changeMembers(w *request.Trace, what ...any) error {
	l, _ := s.Leader()
	w.By = l.ID
	record(s, &s.calls, strings.TrimSuffix(fmt.Sprintln(what...), "\n"))
	return s.failLate
}

func (s *store) ChangeMembers(
	_ context.Context, c replica.MemberChange, w *request.Trace,
) (res replica.MemberResult, err error) {
	switch {
	case c.Add != nil:
		res.Added = !slices.Contains(s.added, c.Add.ID)
		s.added = append(s.added, c.Add.ID)
		res.Member = kv.Member{ID: c.Add.ID, RaftAddr: c.Add.RaftAddr, HTTPAddr: c.Add.HTTPAddr, Voter: c.Add.Voter}
		return res, s.changeMembers(w, "add", c.Add.ID, c.Add.Voter)
	case c.Promote != "":
		res.Member = kv.Member{ID: c.Promote, Voter: true}
		return res, s.changeMembers(w, "promote", c.Promote)
	case c.Demote != "":
		res.Member = kv.Member{ID: c.Demote}
		return res, s.changeMembers(w, "demote", c.Demote, c.Force)
	case c.Transfer != nil:
		res.Leader = cmp.Or(*c.Transfer, "n2")
		return res, s.changeMembers(w, "transfer", *c.Transfer)
	}
	return res, s.changeMembers(w, "remove", c.Remove, c.Force)
}

// backupFile returns a full backup of another cluster, with one key.
func backupFile(t testing.TB) string {
	t.Helper()
	f := newFixture(t)
	put(t, f, "a")
	return f.do(t, "GET", "/v1/snapshot", "").Body.String()
}
