package settsource_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cluster/standby/settsource"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

func TestProbeFindsANodeThatCannotServe(t *testing.T) {
	t.Parallel()
	serve := func(begin func(http.Handler) *httptest.Server, body string) string {
		s := begin(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusServiceUnavailable)
			io.WriteString(w, body)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	for _, tt := range []struct {
		name, url string
		alive     bool
	}{
		{"no quorum", serve(httptest.NewServer, `{"code":"no-leader"}`), true},
		{"an invalid certificate", serve(httptest.NewTLSServer, ""), true},
		{"a proxy without nodes", serve(httptest.NewServer, "<html>"), false},
	} {
		s := must(settsource.Open(*way(tt.url), ""))(t)
		if alive := s.Look(t.Context()).Alive; alive != tt.alive {
			t.Errorf("%s: alive is %t", tt.name, alive)
		}
		s.Close()
	}
}

func TestCloneOfASwitchingStandbyCannotSwitch(t *testing.T) {
	a, b := startTwo(t)
	b.follow(a, a.url)
	b.steps(kv.SwitchCheck, kv.SwitchDrain)
	wantErr(t, "the clone's check", errOf(a.source(way(a.url)).CheckFence(t.Context(), b.record().Fence)), kv.ErrConflict)
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
}

func TestForcedClusterSeesItsClosedSourceReturn(t *testing.T) {
	a, b := startTwo(t)
	a.close()
	a.put("k", "v")
	var down atomic.Bool
	b.follow(a, a.breakable(&down))
	read := func(most time.Duration) error {
		o := kv.ReadOptions{Consistency: kv.Stale, MaxStaleness: most}
		_, _, err := b.node.Replica().Own().Get(t.Context(), "k", o, nil, &request.Trace{})
		return err
	}
	wantErr(t, "a read within the lag", read(time.Hour), nil)
	down.Store(true)
	await(t, func() error {
		if err := read(time.Second); err == nil || !strings.Contains(err.Error(), "behind its source") {
			return errors.New("the maximum staleness ignores the source")
		}
		return nil
	})
	b.steps(kv.SwitchForce)
	wantErr(t, "a lost source", b.CheckOldSource(t.Context()), nil)
	down.Store(false)
	await(t, func() error {
		if !strings.Contains(must(b.Status(t.Context()))(t).Standby.Warning, "has returned") {
			return errors.New("no warning")
		}
		return nil
	})
	wantErr(t, "a probe without a token", b.as("").CheckOldSource(t.Context()), kv.ErrConflict)
}

func TestNodeWithoutClientCAServesNobody(t *testing.T) {
	t.Parallel()
	b, ctx := start(t), t.Context()
	r, lost := b.node.Replica(), b.proxy(func(http.ResponseWriter, *http.Request) bool { return false }, nil)
	closed := role.Record{Phase: kv.StandbyFollowing, Source: *way(lost), SourceID: "a", NeedsCertificate: true}
	wantErr(t, "the start of the standby", r.StandbyStore().Change(ctx, closed), nil)
	wantErr(t, "a client", errOf(r.Session(ctx, "")), kv.ErrNotReady)
	if !slices.ContainsFunc(r.Ready(), func(c kv.Check) bool { return !c.OK && c.Name == "standby" }) {
		t.Error("the node is ready")
	}
	wantErr(t, "the end of the standby", r.StandbyStore().Force(ctx, b.record().Version), nil)
	b.put("k", "v")
}

func TestOpenStandbyOfAClosedSourceServesNoData(t *testing.T) {
	a, b := startTwo(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	a.put("k", "v")
	lease := must(a.Grant(ctx, time.Hour, client.OnceOptions{}))(t).ID
	must(b.Follow(ctx, kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{a.url}}))(t)
	b.awaitEqual(a)
	a.close()
	await(t, func() error { return textIn(b.read("", "k", stale), "demands a login") })
	send := b.connect()
	for _, path := range []string{"kv/k", "kv/k?consistency=stale", "leases", "leases/" + lease.String()} {
		if got := send("GET", "/v1/"+path); got.status != http.StatusForbidden {
			t.Errorf("%s: %+v", path, got)
		}
	}
	wantErr(t, "the history", errOf(b.History(ctx, "k", client.HistoryOptions{})), kv.ErrForbidden)
	wantErr(t, "a backup", errOf(b.Backup(ctx, kv.BackupQuery{})), kv.ErrForbidden)
	must(b.Standby(ctx))(t)
	b.follow(a, a.url)
	await(t, func() error { return b.read(adminToken, "k", stale) })
}

func TestSwitchWaitsForRestoredLeases(t *testing.T) {
	a, b := startTwo(t)
	lease := must(a.Grant(t.Context(), time.Hour, client.OnceOptions{}))(t).ID
	must(a.Put(t.Context(), "k", nil, client.WriteOptions{Lease: lease}))(t)
	a.restore()
	b.follow(a, a.url)
	wantErr(t, "the check", b.step(kv.SwitchCheck), kv.ErrConflict)
	wantErr(t, "the revocation", a.Revoke(t.Context(), lease, client.OnceOptions{}), nil)
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
}
