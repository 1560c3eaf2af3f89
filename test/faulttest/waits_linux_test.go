package faulttest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

// fillWaits adds clients that wait until ctx ends. It returns when n rejects one.
func (c *cluster) fillWaits(ctx context.Context, n *node, clients *sync.WaitGroup) {
	c.t.Helper()
	kinds := []blackbox.Request{
		{Method: http.MethodPost, Path: "/v1/queues/mail/take?timeout=never"},
		{Method: http.MethodGet, Path: "/v1/watch?match=config/*&match=flags/*"},
		{Method: http.MethodGet, Path: "/v1/elections/boss/observe"},
	}
	var rejected atomic.Bool
	var open atomic.Int64 // on a slow machine, some requests time out
	via := blackbox.NewClient()
	wait := func(r blackbox.Request) {
		defer open.Add(-1)
		if resp, err := r.Open(ctx, via, n.URL); err == nil {
			defer resp.Body.Close()
			rejected.CompareAndSwap(false, resp.StatusCode == http.StatusTooManyRequests)
			_, _ = io.Copy(io.Discard, resp.Body) // until ctx ends
		}
	}
	c.await(3*time.Minute, "a request that would wait is rejected", func(ctx context.Context) error {
		c.mustRun()
		if rejected.Load() {
			return nil
		}
		waiting, _, err := blackbox.Metric(ctx, n.URL, "sett_http_watches")
		if err != nil {
			return err
		}
		if int64(waiting) >= open.Load() {
			for i := range 150 {
				open.Add(1)
				clients.Go(func() { wait(kinds[i%len(kinds)]) })
			}
		}
		return fmt.Errorf("%.0f of %d requests wait", waiting, open.Load())
	})
}

// uploaders returns clients with many calls on each of their HTTP/2 connections. They fill the backlog.
func uploaders(t *testing.T, n *node) (crowds []*crowd) {
	t.Helper()
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	must(t, err)
	put := blackbox.Request{Method: http.MethodPut, Path: "/v1/kv/upload", Body: strings.Repeat("v", 256<<10)}
	for range 24 {
		via := &http.Client{Transport: &http.Transport{
			TLSClientConfig: trust.Clone(), ForceAttemptHTTP2: true, MaxConnsPerHost: 1,
		}}
		t.Cleanup(via.CloseIdleConnections)
		crowds = append(crowds, &crowd{clients: 32, via: via, base: n.URL, request: put})
	}
	return crowds
}

// awaitFullBudget waits until requests and responses have filled their shares of a node with so much memory.
func (c *cluster) awaitFullBudget(n *node, memoryBytes int) {
	c.t.Helper()
	unmet := map[string]float64{"sett_http_inflight_bytes": float64(memoryBytes / 20), "sett_responses_waiting": 1}
	c.await(time.Minute, "requests and responses have filled their shares", func(ctx context.Context) error {
		c.mustRun()
		for name, least := range unmet {
			if v, _, err := blackbox.Metric(ctx, n.URL, name); err == nil && v >= least {
				delete(unmet, name)
			}
		}
		if len(unmet) > 0 {
			return fmt.Errorf("the metrics have not reached %v", unmet)
		}
		return nil
	})
}

func TestNodeSurvivesWithAllSharesFull(t *testing.T) {
	long.Test(t)
	for _, mebibytes := range []int{256, 512} {
		t.Run(fmt.Sprint(mebibytes, "MiB"), func(t *testing.T) {
			cgroup, c := memoryCgroup(t, mebibytes<<20), emptyCluster(t)
			n := c.add(mustBinary(t), "n1")
			n.Cgroup = cgroup
			c.start("--etcd-addr", n.EtcdAddr)
			c.must(blackbox.Fill(c.within(time.Minute), c.URLs(), "pods", 128, 128<<10))
			big := strings.Repeat("v", 8<<20)
			ctx, cancel := context.WithCancel(c.context())
			var clients sync.WaitGroup
			defer clients.Wait()
			defer cancel()

			c.fillWaits(ctx, n, &clients)
			for _, r := range []blackbox.Request{
				{Method: http.MethodGet, Path: "/readyz"}, {Method: http.MethodPut, Path: "/v1/kv/big", Body: big},
			} {
				resp, err := r.Open(ctx, blackbox.NewClient(), n.URL)
				c.must(err)
				c.must(resp.Body.Close())
				if resp.StatusCode/100 != 2 {
					t.Fatalf("%s on a new connection: %s", r.Path, resp.Status)
				}
			}

			crowds := append(crowdsOf(t, n, big), uploaders(t, n)...)
			for _, k := range crowds {
				for range min(k.clients, 32) { // their connections must fit beside the waiters
					clients.Go(func() {
						for ctx.Err() == nil {
							visit, leave := context.WithTimeout(ctx, 3*time.Second)
							k.stall(visit)
							<-visit.Done()
							leave()
						}
					})
				}
			}
			c.awaitFullBudget(n, mebibytes<<20)
			c.wait(3 * time.Second)
			c.mustRun()
			t.Logf("%d MiB", cgroup.Count(`(?m)^(?:rss|anon) (\d+)`, "memory.stat")>>20)
			cancel()
			c.awaitReady(time.Minute)
		})
	}
}
