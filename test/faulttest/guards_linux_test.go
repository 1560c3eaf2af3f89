package faulttest

import (
	"context"
	"errors"
	"fmt"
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

// crowd is a kind of client that asks for much memory, and reads no response.
type crowd struct {
	clients int
	via     *http.Client
	base    string
	request blackbox.Request
	served  atomic.Int64
}

// stall sends the request, and keeps the response open until ctx ends. The guards may reject it or let it wait.
func (k *crowd) stall(ctx context.Context) {
	resp, err := k.request.Open(ctx, k.via, k.base)
	if err != nil {
		return
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 == 2 && resp.Header.Get("Grpc-Status") == "" {
		k.served.Add(1)
	}
	<-ctx.Done()
}

// crowdsOf returns clients that together ask n for several GiB.
func crowdsOf(t *testing.T, n *node, bigValue string) []*crowd {
	t.Helper()
	trust, err := blackbox.Trust(os.Getenv("SETT_CACERT"))
	must(t, err)
	h1 := blackbox.NewClient()
	h2 := &http.Client{Transport: &http.Transport{
		TLSClientConfig: trust, ForceAttemptHTTP2: true, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10},
	}}
	t.Cleanup(h1.CloseIdleConnections)
	t.Cleanup(h2.CloseIdleConnections)
	rest := func(clients int, method, path, body string, header ...string) *crowd {
		r := blackbox.Request{Method: method, Path: path, Body: body, Header: blackbox.Header(header...)}
		return &crowd{clients: clients, via: h1, base: n.URL, request: r}
	}
	etcd := func(clients int, method, message string) *crowd {
		framed := fmt.Sprintf("\x00\x00\x00\x00%c%s", len(message), message)
		k := rest(clients, http.MethodPost, "/etcdserverpb."+method, framed, "Content-Type", "application/grpc")
		k.via, k.base = h2, "https://"+n.EtcdAddr
		return k
	}
	const pods = "\x0a\x05pods/\x12\x05pods0" // key and range_end
	return []*crowd{
		rest(60, http.MethodPut, "/v1/kv/big", bigValue),
		rest(100, http.MethodGet, "/v1/kv/big", ""),
		rest(100, http.MethodGet, "/v1/kv?prefix=pods/&limit=1000", ""),
		rest(100, http.MethodGet, "/v1/kv?prefix=pods/", "", "Accept", "application/x-ndjson"),
		rest(100, http.MethodGet, "/v1/watch?prefix=&from=2&previous=1", ""),
		etcd(60, "KV/Range", pods),
		etcd(60, "Watch/Watch", "\x0a\x10"+pods+"\x18\x02"), // from revision 2
	}
}

func TestGuardsKeepANodeWithFullCachesWithin512MiB(t *testing.T) {
	long.Test(t)
	cgroup, c := memoryCgroup(t, 512<<20), emptyCluster(t)
	n := c.add(mustBinary(t), "n1")
	n.Cgroup = cgroup
	c.start("--etcd-addr", n.EtcdAddr)
	c.must(blackbox.Fill(c.within(2*time.Minute), c.URLs(), "pods", 8000, 4<<10))
	for range 3 { // repeated lists fill the caches
		_, err := blackbox.Call(c.within(time.Minute), http.MethodGet, n.URL+"/v1/kv?prefix=pods/", "",
			"Accept", "application/x-ndjson")
		c.must(err)
	}
	ledger, stop := c.load(blackbox.Load{})
	crowds := crowdsOf(t, n, strings.Repeat("v", 8<<20))

	// Each crowd begins alone once, so that it is served. The others then join it.
	for _, first := range crowds {
		ctx, cancel := context.WithCancel(c.context())
		var clients sync.WaitGroup
		arrive := func(k *crowd) {
			for range k.clients {
				clients.Go(func() { k.stall(ctx) })
			}
		}
		before := first.served.Load()
		arrive(first)
		c.await(time.Minute, "a response to "+first.request.Path, func(context.Context) error {
			c.mustRun()
			if first.served.Load() == before {
				return fmt.Errorf("none of %d clients was served", first.clients)
			}
			return nil
		})
		for _, k := range crowds {
			if k != first {
				arrive(k)
			}
		}
		c.await(time.Minute, "a share is full", func(ctx context.Context) error {
			c.mustRun()
			waiting, _, err := blackbox.Metric(ctx, n.URL, "sett_responses_waiting")
			if err == nil && waiting == 0 {
				return errors.New("no response waits")
			}
			return err
		})
		c.wait(3 * time.Second)
		c.mustRun()
		c.goesOn(ledger, 10)
		t.Logf("%s first: %d MiB", first.request.Path, cgroup.Count(`(?m)^(?:rss|anon) (\d+)`, "memory.stat")>>20)
		cancel()
		clients.Wait()
	}
	stop()
	c.must(blackbox.Judge(c.within(time.Minute), c.URLs(), ledger))
}
