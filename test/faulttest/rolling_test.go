package faulttest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

// Clients write while leadership is handed over, while the nodes' certificates and the clients' token are replaced, and while
// every node is restarted in turn, the leader last. That is done three times, to change the cluster secret. No write may fail.
// The times without an acknowledged write are printed.
func TestFaultRollingRestart(t *testing.T) {
	long.Test(t)
	t.Parallel()
	// The nodes read their certificate through a link, which certify changes in one step, as Kubernetes does.
	link := filepath.Join(t.TempDir(), "certs")
	certify := func(authority string) {
		t.Helper()
		must(t, os.Symlink(filepath.Join(work, authority), link+".next"), os.Rename(link+".next", link))
	}
	certify("first")
	c := newCluster(t, "--tls-cert", filepath.Join(link, "server.pem"), "--tls-key", filepath.Join(link, "server-key.pem"))
	var (
		cl  *client.Client
		use sync.RWMutex // held for reading during each request, so that connect waits for them
	)
	// connect replaces the client by one that trusts only these authorities, and has the present token.
	connect := func(authorities ...string) {
		t.Helper()
		for i, a := range authorities {
			authorities[i] = filepath.Join(work, a, "ca.pem")
		}
		trust, err := blackbox.Trust(authorities...)
		c.must(err)
		next, err := client.New(client.Config{Endpoints: c.URLs(), TLS: trust, Token: c.token})
		c.must(err)
		use.Lock()
		defer use.Unlock()
		cl = next
	}
	connect("first")
	ctx, stop := context.WithCancel(c.context())
	var (
		mu    sync.Mutex
		acked []time.Time
		wg    sync.WaitGroup
	)
	for i := range 8 {
		wg.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				use.RLock()
				_, err := cl.Put(ctx, fmt.Sprintf("rolling/%d/%d", i, n%1000), []byte("v"), client.WriteOptions{})
				use.RUnlock()
				if err != nil && ctx.Err() == nil {
					t.Errorf("a write failed: %v", err)
				}
				mu.Lock()
				acked = append(acked, time.Now())
				mu.Unlock()
			}
		})
	}
	defer wg.Wait()
	defer stop()
	written := func() int { mu.Lock(); defer mu.Unlock(); return len(acked) }
	await := func(n int) {
		t.Helper()
		c.await(time.Minute, "writes", func(context.Context) error {
			if have := written(); have < n {
				return fmt.Errorf("%d of %d", have, n)
			}
			return nil
		})
	}
	measure := func(what string, do func()) {
		t.Helper()
		from := max(0, written()-1)
		do()
		await(written() + 500)
		mu.Lock()
		defer mu.Unlock()
		slices.SortFunc(acked, time.Time.Compare)
		const pause = 50 * time.Millisecond
		var longest, sum time.Duration
		for i := from + 1; i < len(acked); i++ {
			gap := acked[i].Sub(acked[i-1])
			if longest = max(longest, gap); gap > pause {
				sum += gap
			}
		}
		t.Logf("%s: %d writes in %v; the longest time without one was %v, all such times over %v together %v", what, len(acked)-from,
			acked[len(acked)-1].Sub(acked[from]).Round(time.Millisecond), longest.Round(time.Millisecond), pause, sum.Round(time.Millisecond))
	}
	measure("nothing happens", func() { await(written() + 2000) })
	measure("leadership is handed over", func() { c.must(c.sett("transfer-leader")) })
	measure("the nodes get certificates of another authority", func() {
		connect("first", "second")
		certify("second")
		second, err := blackbox.Trust(filepath.Join(work, "second", "ca.pem"))
		c.must(err)
		for _, n := range c.Nodes {
			c.must(n.Signal(syscall.SIGHUP))
			c.await(20*time.Second, n.ID+" to show its new certificate", func(context.Context) error {
				conn, err := tls.Dial("tcp", n.HTTPAddr, second)
				if err == nil {
					err = conn.Close()
				}
				return err
			})
		}
		connect("second")
	})
	measure("the client gets another token", func() {
		old := c.token
		c.useToken("second")
		connect("second")
		c.must(c.sett("token", "revoke", "first"))
		for _, n := range c.Nodes {
			if _, err := c.output(old, "put", "revoked", "", "--endpoints", n.URL); err == nil || !strings.Contains(err.Error(), "valid token") {
				t.Errorf("%s: a put with a revoked token: %v", n.ID, err)
			}
		}
	})
	for _, step := range []struct {
		what    string
		secrets []byte
	}{{"accept a new secret", []byte{'1', '2'}}, {"show it", []byte{'2', '1'}}, {"forget the old one", []byte{'2'}}} {
		measure("three nodes restart in turn, to "+step.what, func() {
			c.secrets(step.secrets...)
			leader := c.leader()
			for _, n := range append(c.others(leader), leader) {
				n.Stop()
				c.must(n.Start())
				c.awaitReady(time.Minute)
			}
		})
	}
}

// buildOfLevel builds a sett that supports feature levels up to level. In this build, pins need level 6.
func buildOfLevel(t *testing.T, level int) string {
	t.Helper()
	dir, copies := t.TempDir(), map[string]string{}
	for _, change := range []struct{ file, from, to string }{
		{"fsm/cluster.go", "const Level = feature.Highest\n", fmt.Sprintf("const Level = feature.Level%d\n", level)},
		{"fsm/command/command.go", `Name: "pin", level: feature.Base,`, `Name: "pin", level: 6,`},
	} {
		source, err := filepath.Abs("../../" + change.file)
		must(t, err)
		text, err := os.ReadFile(source)
		must(t, err)
		if strings.Count(string(text), change.from) != 1 {
			t.Fatalf("%s does not hold %q once", source, change.from)
		}
		copies[source] = filepath.Join(dir, filepath.Base(change.file))
		must(t, os.WriteFile(copies[source], []byte(strings.Replace(string(text), change.from, change.to, 1)), 0o600))
	}
	overlay, bin := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "sett")
	replace, err := json.Marshal(map[string]map[string]string{"Replace": copies})
	must(t, err)
	must(t, os.WriteFile(overlay, replace, 0o600))
	must(t, build(bin, "-overlay", overlay, "-ldflags", fmt.Sprintf("-X main.version=v%d", level)))
	return bin
}

// pin requests a pin with this timeout.
func pin(ctx context.Context, url, timeout string) (blackbox.Response, error) {
	url += "/v1/pins?timeout=" + timeout
	return blackbox.Send(ctx, http.MethodPost, url, `{"revision":1,"ttl":"1m"}`, "Content-Type", "application/json")
}

// The nodes are replaced one by one by a version with a higher feature level. Its new command must be rejected until the
// last node was replaced. An old version that starts afterwards must not change its data.
func TestFaultRollingUpgrade(t *testing.T) {
	long.Test(t)
	t.Parallel()
	before, after := buildOfLevel(t, 5), buildOfLevel(t, 6)
	c := newClusterOf(t, before)
	c.needTokens()
	ledger, stop := c.load(blackbox.Load{Prefix: "upgrade", Rate: 50})

	rejected := func(by *node, timeout, because string, retries int) {
		t.Helper()
		a, err := pin(c.within(10*time.Second), by.URL, timeout)
		// The timeout can end while a follower asks the leader again. The follower then does not know the outcome.
		for ; a.Status == http.StatusGatewayTimeout && retries > 0; retries-- {
			a, err = pin(c.within(10*time.Second), by.URL, timeout)
		}
		c.must(err)
		for _, part := range []string{`"code":"not-ready"`, `"outcome":"not-applied"`, because} {
			if a.Status != http.StatusServiceUnavailable || !a.Has(part) {
				t.Errorf("a pin got the response %v, want 503 with %s", a, part)
			}
		}
	}
	for i, n := range c.Nodes {
		rejected(c.leader(), "500ms", c.Nodes[len(c.Nodes)-1].ID+" runs v5", 0)
		n.Stop()
		// This takes longer than the interval at which the leader checks the versions.
		rejected(c.Nodes[(i+1)%len(c.Nodes)], "3s", n.ID+" does not respond", 3)
		n.Bin = after
		c.must(n.Start())
		c.awaitReady(60 * time.Second)
		c.goesOn(ledger, 20)
	}
	c.await(20*time.Second, "a pin to be taken", func(ctx context.Context) error {
		a, err := pin(ctx, c.Nodes[0].URL, "1s")
		if err == nil && !a.OK() {
			err = errors.New(a.String())
		}
		return err
	})
	info, err := blackbox.Fetch(c.within(10*time.Second), http.MethodGet, c.Nodes[1].URL+"/v1/cluster")
	c.must(err)
	if !strings.Contains(string(info), `"feature_level":6`) {
		t.Errorf("the cluster is not at feature level 6: %s", info)
	}

	n := c.Nodes[0]
	n.Stop()
	files := check.Files(t, n.Dir)
	n.Bin = before
	c.must(n.Start())
	select {
	case <-n.Gone():
	case <-time.After(30 * time.Second):
		t.Fatal("a node with the old version runs on data of a newer feature level")
	}
	if exit, ok := errors.AsType[*exec.ExitError](n.Wait()); !ok || exit.ExitCode() != 1 {
		t.Errorf("the old node ended with %v, want exit code 1", n.Wait())
	}
	const sentence = "sett: the cluster is at feature level 6 and this version of sett knows levels up to 5; "
	if said := n.Tail(1); !strings.HasPrefix(said, sentence) {
		t.Errorf("the old node said %q, want %q", said, sentence)
	}
	if now := check.Files(t, n.Dir); !maps.Equal(files, now) {
		t.Errorf("the old node changed its data directory from\n%v to\n%v", files, now)
	}
	n.Bin = after
	c.must(n.Start())
	c.awaitReady(60 * time.Second)
	c.goesOn(ledger, 20)
	stop()
	c.judge(ledger)
}
