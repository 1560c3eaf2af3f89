package settsource_test

import (
	"context"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
)

var stale = kv.ReadOptions{Consistency: kv.Stale}

// wantStatuses sends each request, which consists of a method, a path under /v1 and perhaps a body.
func (s *site) wantStatuses(token string, want int, requests ...string) {
	s.t.Helper()
	for _, text := range requests {
		parts := append(strings.SplitN(text, " ", 3), "")
		r := must(blackbox.Send(blackbox.WithToken(s.t.Context(), token), parts[0], s.url+"/v1/"+parts[1], parts[2]))(s.t)
		if r.Status != want || want == http.StatusConflict && !r.Has(`"code":"standby"`) {
			s.t.Fatalf("%s: %v, want %d", text, r, want)
		}
	}
}

func TestStandbyServesOnlyStaleReads(t *testing.T) {
	t.Parallel()
	a := start(t)
	b := start(t, func(c *config.Config, _ *node.Options) { c.EtcdAddr, c.EtcdAdvertise = "127.0.0.1:0", "127.0.0.1:0" })
	lease := must(a.Grant(t.Context(), time.Hour, client.OnceOptions{}))(t).ID
	a.put("k", "old")
	var down atomic.Bool
	b.follow(a, a.breakable(&down))
	down.Store(true)
	b.wantStatuses("", http.StatusConflict, "GET kv/k", "GET kv/k?consistency=linearizable", "GET kv/k?consistency=leader",
		"GET kv/k?revision=2", "GET kv", "GET history?key=k", "GET watch", "GET changes", "GET usage", "GET snapshot",
		"GET leases", "GET leases/"+lease.String(), "GET locks/l", "GET queues", `POST txn {"then":[{"get":{"key":"k"}}]}`)
	b.wantStatuses("", http.StatusOK, "GET kv/k?consistency=stale", "GET kv?consistency=stale",
		"GET history?key=k&consistency=stale", "GET snapshot?consistency=stale", "GET status", "GET cluster")
	for serializable, want := range map[string]int{"false": http.StatusServiceUnavailable, "true": http.StatusOK} {
		url, body := "http://"+b.node.EtcdAddr()+"/v3/kv/range", `{"key":"aw==","serializable":`+serializable+"}"
		if r := must(blackbox.Send(t.Context(), http.MethodPost, url, body))(t); r.Status != want {
			t.Errorf("%s: %v, want %d", body, r, want)
		}
	}

	a.put("k", "new")
	both := must(client.New(client.Config{Endpoints: []string{b.url, a.url}}))(t)
	defer both.Close()
	if it, _, err := both.Get(t.Context(), "k", kv.ReadOptions{}); err != nil || string(it.Value) != "new" {
		t.Errorf("a client of both sites reads %q: %v", it.Value, err)
	}
}

func TestOnlyItsOwnTokenChangesAStandby(t *testing.T) {
	t.Parallel()
	a, b := start(t), start(t)
	a.put("k", "v")
	b.follow(a, a.url)
	hash := `"sha256":"` + strings.Repeat("a", 64) + `"`
	b.wantStatuses("", http.StatusConflict, "POST auth/enable {"+hash+"}")
	a.close()
	b.awaitEqual(a)
	b.addOwnToken("own")
	requests := []string{
		"GET auth/tokens", "GET pins", "GET snapshot", `POST compact {"revision":2}`, `POST pins {"revision":2,"ttl":"1m"}`,
	}
	newToken := `PUT auth/tokens/new {"policy":"admin",` + hash + "}"
	b.wantStatuses(adminToken, http.StatusConflict, append(requests, newToken, "DELETE auth/tokens/own")...)
	b.wantStatuses("own", http.StatusOK, requests...)
	b.wantStatuses("own", http.StatusNoContent, newToken)
	b.wantStatuses("own", http.StatusConflict, "GET kv/k")
}

// addOwnToken gives a standby an administrator's token that its source lacks.
func (s *site) addOwnToken(token string) {
	change := kv.AccessChange{SetToken: &kv.Token{Name: token, Policy: "admin", Hash: kv.HashToken(token)}}
	must(s.node.Replica().Own().ChangeAccess(s.t.Context(), change, kv.Idempotency{}, &request.Trace{}))(s.t)
}

func TestWatchOutlastsAnAbortButNotASwitch(t *testing.T) {
	a, b := startTwo(t)
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	b.follow(a, a.url)
	watch := must(must(a.node.Replica().Session(ctx, ""))(t).Watch(ctx, kv.Watch{}))(t)
	defer watch.Close()
	ended := make(chan error, 1)
	var seen atomic.Uint64
	go func() {
		batch, err := watch.Next(ctx)
		for ; err == nil; batch, err = watch.Next(ctx) {
			seen.Add(uint64(len(batch.Events)))
		}
		ended <- err
	}()
	b.steps(kv.SwitchCheck, kv.SwitchDrain)
	a.wantStatuses("", http.StatusConflict, "GET kv/k", "GET watch")
	b.steps(kv.SwitchAbort)
	a.put("k", "v")
	check.Must(t, blackbox.Await(ctx, "the event", func(context.Context) error {
		if seen.Load() == 0 {
			return kv.ErrNotFound
		}
		return nil
	}))
	b.steps(kv.SwitchCheck, kv.SwitchDrain, kv.SwitchPromote)
	wantErr(t, "the watch at the old source", <-ended, kv.ErrStandby)
}
