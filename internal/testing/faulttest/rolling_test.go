package faulttest

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/testing/blackbox"
	"github.com/settkv/sett/internal/testing/long"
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
