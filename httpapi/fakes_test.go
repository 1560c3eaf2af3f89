package httpapi

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// fakeCluster is the part of a fakeStore that concerns the nodes.
type fakeCluster struct {
	clusterMu sync.Mutex
	leader    kv.LeaderInfo // the zero value: there is no leader
	members   []kv.Member
	calls     []string // changes that were requested

	checks       []kv.Check
	live, absent error
	panics       bool // Status, StorageStats and Cluster panic
}

// lead sets the leader; "" means that there is none.
func (f *fakeStore) lead(id, addr string) {
	f.clusterMu.Lock()
	defer f.clusterMu.Unlock()
	f.leader = kv.LeaderInfo{ID: id, HTTPAddr: addr}
}

func (f *fakeStore) Leader() (kv.LeaderInfo, bool) {
	f.clusterMu.Lock()
	defer f.clusterMu.Unlock()
	return f.leader, f.leader != (kv.LeaderInfo{})
}

// AwaitLeader does not wait, because the leader changes only between the requests of a test.
func (f *fakeStore) AwaitLeader(context.Context) (kv.LeaderInfo, error) {
	if l, ok := f.Leader(); ok {
		return l, nil
	}
	return kv.LeaderInfo{}, kv.NotApplied(kv.CodeNoLeader, "nobody leads")
}

// byLeader records that the leader does the work.
func (f *fakeStore) byLeader(w *kv.Work) {
	l, _ := f.Leader()
	w.By = l.ID
}

// call records a change of the cluster, which the leader makes, and returns the error that the test has set.
func (f *fakeStore) call(w *kv.Work, what string) error {
	f.byLeader(w)
	f.clusterMu.Lock()
	defer f.clusterMu.Unlock()
	f.calls = append(f.calls, what)
	return f.fail
}

func (f *fakeStore) AddMember(_ context.Context, spec kv.MemberSpec, w *kv.Work) (kv.Member, bool, error) {
	if err := f.call(w, "add "+spec.ID+" "+strconv.FormatBool(spec.Voter)); err != nil {
		return kv.Member{}, false, err
	}
	f.clusterMu.Lock()
	defer f.clusterMu.Unlock()
	for _, have := range f.members {
		if have.ID == spec.ID {
			return have, false, nil
		}
	}
	m := kv.Member{ID: spec.ID, RaftAddr: spec.RaftAddr, HTTPAddr: spec.HTTPAddr, Voter: spec.Voter}
	f.members = append(f.members, m)
	return m, true, nil
}

func (f *fakeStore) RemoveMember(_ context.Context, id string, force bool, w *kv.Work) error {
	return f.call(w, "remove "+id+" "+strconv.FormatBool(force))
}

func (f *fakeStore) Promote(_ context.Context, id string, w *kv.Work) (kv.Member, error) {
	return kv.Member{ID: id, Voter: true}, f.call(w, "promote "+id)
}

func (f *fakeStore) Demote(_ context.Context, id string, force bool, w *kv.Work) (kv.Member, error) {
	return kv.Member{ID: id}, f.call(w, "demote "+id+" "+strconv.FormatBool(force))
}

func (f *fakeStore) Transfer(_ context.Context, to string, w *kv.Work) (string, error) {
	if err := f.call(w, "transfer "+to); err != nil {
		return "", err
	}
	return cmp.Or(to, "n2"), nil
}

func (f *fakeStore) Cluster(context.Context) kv.ClusterInfo {
	if f.panics {
		panic("a bug with a secret in it")
	}
	settings := f.Settings()
	f.clusterMu.Lock()
	defer f.clusterMu.Unlock()
	return kv.ClusterInfo{ID: "c-1", Name: "sett", Leader: f.leader.ID, Term: 3, Members: f.members, Settings: settings}
}

func (f *fakeStore) Status() kv.Status {
	if f.panics {
		panic("a bug with a secret in it")
	}
	return kv.Status{ID: "n1", Role: kv.RoleLeader, Revision: 5}
}

func (f *fakeStore) StorageStats() kv.StorageStats {
	if f.panics {
		panic("a bug with a secret in it")
	}
	return kv.StorageStats{
		DatabaseStats: kv.DatabaseStats{LSMBytes: 1, ValueLogBytes: 2, PendingWrites: 3, Reads: 4, Writes: 5, ValueLogsCollected: 6},
		Log:           kv.DatabaseStats{LSMBytes: 7},
	}
}

func (f *fakeStore) May(context.Context, kv.Right) error { return f.fail }
func (f *fakeStore) Err() error                          { return nil }
func (f *fakeStore) Caller() string                      { return f.caller }

func (f *fakeStore) Usage(context.Context, kv.UsageQuery, *kv.Work) ([]kv.Usage, string, kv.Revision, error) {
	return []kv.Usage{{Keys: 2, Bytes: 9, Quota: kv.Quota{Keys: 5}}, {Directory: "\xff/", Keys: 1, Bytes: 4}}, "b/", 7, f.fail
}

func (f *fakeStore) Quotas(context.Context, *kv.Work) ([]kv.DirectoryQuota, error) {
	return slices.Clone(f.quotas), f.fail
}

func (f *fakeStore) SetQuota(_ context.Context, q kv.DirectoryQuota, _ *kv.Work) error {
	f.quotas = append(f.quotas, q)
	return f.fail
}

func (f *fakeStore) Access(context.Context, *kv.Work) ([]kv.Policy, []kv.Token, error) {
	return slices.Clone(f.policies), slices.Clone(f.tokens), f.fail
}

func (f *fakeStore) ChangeAccess(_ context.Context, c kv.AccessChange, _ kv.Once, _ *kv.Work) (bool, error) {
	if c.SetPolicy != nil {
		f.policies = append(f.policies, *c.SetPolicy)
	}
	if c.SetToken != nil {
		f.tokens = append(f.tokens, *c.SetToken)
	}
	return false, f.fail
}

func (f *fakeStore) Live() error       { return f.live }
func (f *fakeStore) Absent() error     { return f.absent }
func (f *fakeStore) Ready() []kv.Check { return f.checks }

// fixture is the server of node n1 with its fake store.
type fixture struct {
	store *fakeStore
	srv   *Server
}

func newFixture(t testing.TB, change ...func(*Config)) *fixture {
	t.Helper()
	f := &fixture{store: newFakeStore()}
	cfg := Config{ID: "n1", Store: f.store, Login: func(context.Context, string) (Session, error) { return f.store, nil }, Version: "test"}
	for _, c := range change {
		c(&cfg)
	}
	f.srv = New(cfg)
	t.Cleanup(func() {
		if err := f.srv.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return f
}

// listen serves the fixture on a loopback port and returns host:port.
func (f *fixture) listen(t testing.TB) string {
	t.Helper()
	l := httptest.NewUnstartedServer(nil).Listener
	go func() {
		if err := f.srv.Serve(l); err != nil {
			t.Errorf("serve: %v", err)
		}
	}()
	return l.Addr().String()
}

// do calls the handler directly. Headers are "Name: value" lines.
func (f *fixture) do(t testing.TB, method, target, body string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	var rd io.Reader
	if body != "" {
		rd = strings.NewReader(body)
	}
	r := httptest.NewRequest(method, target, rd)
	addHeaders(t, r, headers)
	w := httptest.NewRecorder()
	f.srv.Handler().ServeHTTP(w, r)
	return w
}

func addHeaders(t testing.TB, r *http.Request, headers []string) {
	t.Helper()
	for _, h := range headers {
		name, value, ok := strings.Cut(h, ": ")
		if !ok {
			t.Fatalf("bad header line %q", h)
		}
		r.Header.Add(name, value)
	}
}

// wantProblem checks that the answer is a complete problem with this status and code.
func wantProblem(t testing.TB, w *httptest.ResponseRecorder, status int, code kv.Code) problem {
	t.Helper()
	if w.Code != status {
		t.Fatalf("status %d, want %d; body %s", w.Code, status, w.Body)
	}
	return parseProblem(t, w.Header(), w.Body.Bytes(), status, code)
}

func parseProblem(t testing.TB, h http.Header, body []byte, status int, code kv.Code) problem {
	t.Helper()
	if got := h.Get("Content-Type"); got != "application/problem+json" {
		t.Fatalf("content type %q; body %s", got, body)
	}
	var p problem
	if err := json.Unmarshal(body, &p); err != nil {
		t.Fatalf("problem %q: %v", body, err)
	}
	if p.Code != code || p.Status != status || p.Title == "" || p.Detail == "" || p.RequestID == "" || p.Type != "urn:sett:problem:"+string(code) {
		t.Fatalf("problem %+v, want code %s and status %d and every member", p, code, status)
	}
	if p.RequestID != h.Get(headerRequestID) {
		t.Fatalf("request id %q in the body, %q in the header", p.RequestID, h.Get(headerRequestID))
	}
	if status == 429 || status == 503 {
		if n, err := strconv.Atoi(h.Get("Retry-After")); err != nil || n < 1 {
			t.Fatalf("Retry-After %q", h.Get("Retry-After"))
		}
	}
	return p
}

// eventually polls cond until it is true.
func eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	deadline := time.NewTimer(10 * time.Second)
	defer deadline.Stop()
	for !cond() {
		select {
		case <-tick.C:
		case <-deadline.C:
			t.Fatalf("never: %s", what)
		}
	}
}

var errGoOn = errors.New("go on")

var errSecret = errors.New("secret internal detail")
