//go:build linux

package soak

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/histories"
)

// figure is a kind of checked response. A run must have some of each kind.
type figure string

const (
	httpTenures    figure = "tenures of a lock through HTTP"
	mutexTenures   figure = "tenures through etcd's concurrency package"
	serviceTenures figure = "tenures through etcd's Lock service"
	httpRenewals   figure = "renewals of leases through HTTP"
	etcdRenewals   figure = "renewals through etcd's API"
	expiries       figure = "expiries whose keys were deleted in one revision"
	etcdOperations figure = "operations of etcd's API in the histories"
	etcdEvents     figure = "events of etcd's watches"
	etcdMarks      figure = "progress marks of etcd's watches"

	clientTenures    figure = "tenures of the Go client's mutexes"
	clientOperations figure = "operations of the Go client in the histories"
	clientIncrements figure = "increments of the Go client, with repetitions"
	batchedCalls     figure = "calls of the Go client that shared requests"
	batchRequests    figure = "requests that they shared"
)

var figures = []figure{
	httpTenures, mutexTenures, serviceTenures, httpRenewals, etcdRenewals, expiries, etcdOperations, etcdEvents, etcdMarks,
	clientTenures, clientOperations, clientIncrements, batchedCalls, batchRequests,
}

// coordination is the part of a load that uses leases, a lock, etcd's API and batches.
type coordination struct {
	run     *run
	load    *load
	prefix  string // of its own keys
	etcd    etcdClients
	watcher watcher // of the keys in the ledger

	mu        sync.Mutex
	counts    map[figure]int
	writes    []guardedWrite
	abandoned []string // the ids of the leases that their holders left to expire
}

// start starts the clients in wg. They end with ctx.
func (c *coordination) start(ctx context.Context, wg *sync.WaitGroup) (err error) {
	if c.etcd, err = c.run.dialEtcd(ctx); err != nil {
		return err
	}
	repeat := func(f func(i int)) {
		wg.Go(func() {
			for i := 0; sleep.For(ctx, 100*time.Millisecond); i++ {
				f(i)
			}
		})
	}
	for _, n := range c.run.nodes {
		repeat(func(int) {
			probe, cancel := context.WithTimeout(ctx, leaseTTL/4)
			defer cancel()
			n.responsive.Store(n.ready(probe) == nil)
			<-probe.Done()
		})
	}
	repeat(func(i int) { c.watchAt(ctx, i%c.run.voters) })
	viaHTTP, viaEtcd := httpLeases{c.run}, etcdLeases{c}
	repeat(func(int) { c.keepOld(ctx, viaHTTP) })
	for k, api := range []leaseAPI{viaHTTP, viaEtcd, viaHTTP, viaEtcd} {
		// The first lease of the first keeper expires at once, so that a short round has an expiry too.
		repeat(func(i int) { c.keep(ctx, api, time.Duration(min(1, k+i))*rand.N(5*leaseTTL)) })
	}
	for _, who := range []contender{{httpTenures, viaHTTP, c.lockByHTTP}, {mutexTenures, viaEtcd, c.lockByMutex}, {serviceTenures, viaEtcd, c.lockByService}} {
		repeat(func(int) { c.contend(ctx, who) })
	}
	return c.startMutexes(ctx, wg)
}

// pick returns the index of a random voter. It mostly avoids those that are not ready, so that leases survive their faults.
func (r *run) pick() int {
	for _, i := range rand.Perm(r.voters) {
		if r.nodes[i].responsive.Load() || rand.IntN(10) == 0 {
			return i
		}
	}
	return rand.IntN(r.voters)
}

func (c *coordination) client() *clientv3.Client { return c.etcd[c.run.pick()] }

func (c *coordination) count(f figure) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[f]++
}

func (c *coordination) violate(format string, args ...any) {
	c.load.ledger.Violate("%s %s", time.Now().Format(timeFormat), fmt.Sprintf(format, args...))
}

// brief returns the context of one request.
func brief(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Second)
}

// reply has the fields of the HTTP API's responses about leases, locks and transactions.
type reply struct {
	ID, Key, Reason string
	Fence, Revision int64
	Succeeded       bool
	Leases          []struct{ ID, TTL string }
}

// ask sends a request to a random voter. It also decodes the response if it returns an error for its status.
func (r *run) ask(ctx context.Context, method, path, body string) (got reply, err error) {
	response, err := r.send(ctx, r.pick(), histories.Request{Method: method, Path: path, Body: body})
	if err == nil && len(response.Body) > 0 {
		err = json.Unmarshal(response.Body, &got)
	}
	if err == nil && response.Status >= http.StatusMultipleChoices {
		err = errors.New(string(response.Body))
	}
	return got, err
}

// covered returns an error while a figure of the run is zero, unless a rule is broken already. The first fault waits until
// then, because a watch that falls behind the compaction during a fault shows nothing for the rest of its round.
func (c *coordination) covered(context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range figures {
		if c.run.tally.figures[f]+c.counts[f] == 0 && c.load.wrongResponses() == nil {
			return fmt.Errorf("the run has checked no %s", f)
		}
	}
	return nil
}

// check checks a stopped load, whose keys got lists.
func (c *coordination) check(ctx context.Context, got listing) error {
	for f, n := range c.counts {
		c.run.tally.figures[f] += n
	}
	if err := c.watcher.agrees(got, c.load.prefix); err != nil {
		return fmt.Errorf("through etcd's API, %w", err)
	}
	return errors.Join(fencesRise(c.writes), c.awaitExpiries(ctx))
}

// etcdClients has a client of etcd's API for each voter, and then one that uses all of them.
type etcdClients []*clientv3.Client

// dialEtcd returns clients that are closed when ctx ends. They connect in the background.
func (r *run) dialEtcd(ctx context.Context) (clients etcdClients, err error) {
	var all []string
	var endpoints [][]string
	for _, n := range r.nodes {
		all, endpoints = append(all, n.EtcdAddr), append(endpoints, []string{n.EtcdAddr})
	}
	for _, e := range append(endpoints, all) {
		c, err := r.etcdClient(ctx, e...)
		if err != nil {
			return nil, err
		}
		clients = append(clients, c)
	}
	return clients, nil
}

// etcdClient returns one of the clients of dialEtcd.
func (r *run) etcdClient(ctx context.Context, endpoints ...string) (*clientv3.Client, error) {
	config := clientv3.Config{Context: ctx, Endpoints: endpoints, Logger: zap.NewNop(), DialOptions: []grpc.DialOption{
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff:           backoff.Config{BaseDelay: 200 * time.Millisecond, Multiplier: 1, MaxDelay: time.Second},
			MinConnectTimeout: 5 * time.Second,
		}),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
			return r.holdback.dial(ctx, "tcp", address)
		}),
	}}
	if r.tls {
		config.TLS = r.trust.Clone()
	}
	c, err := clientv3.New(config)
	if err != nil {
		return nil, fmt.Errorf("make a client of etcd's API: %w", err)
	}
	context.AfterFunc(ctx, func() { _ = c.Close() }) // it returns the error of ctx
	return c, nil
}

// register executes a request of histories.RegisterWorker through etcd's API, and returns the response of the HTTP API.
func (c *coordination) register(ctx context.Context, node int, h histories.Request) (histories.Response, error) {
	client := c.etcd[node]
	conn := client.ActiveConnection()
	conn.Connect()
	if conn.GetState() != connectivity.Ready { // the request would wait, and its outcome would be unknown
		return histories.Response{}, syscall.ECONNREFUSED
	}
	key, _, _ := strings.Cut(strings.TrimPrefix(h.Path, "/v1/kv/"), "?")
	op := clientv3.OpPut(key, h.Body)
	switch expected, err := strconv.ParseInt(strings.Trim(h.Header.Get("If-Match"), `"`), 10, 64); {
	case h.Method == http.MethodGet:
		op = clientv3.OpGet(key)
	case h.Method == http.MethodDelete:
		op = clientv3.OpDelete(key)
	case err == nil:
		op = clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.ModRevision(key), "=", expected)}, []clientv3.Op{op}, nil)
	}
	got, err := client.Do(ctx, op)
	if errors.Is(err, rpctypes.ErrNoLeader) {
		return histories.Response{Status: http.StatusServiceUnavailable, Body: []byte(`{"outcome":"not-applied"}`)}, nil
	} else if err != nil {
		return histories.Response{}, err
	}
	c.count(etcdOperations)
	status, revision, body := http.StatusNoContent, int64(0), []byte(nil)
	switch {
	case op.IsPut():
		revision = got.Put().Header.Revision
	case op.IsTxn() && got.Txn().Succeeded:
		revision = got.Txn().Header.Revision
	case op.IsTxn():
		status = http.StatusPreconditionFailed
	case op.IsGet() && len(got.Get().Kvs) > 0:
		status, revision, body = http.StatusOK, got.Get().Kvs[0].ModRevision, got.Get().Kvs[0].Value
	case op.IsGet() || got.Del().Deleted == 0:
		status = http.StatusNotFound
	}
	return histories.Response{Status: status, Header: http.Header{"Etag": {strconv.FormatInt(revision, 10)}}, Body: body}, nil
}

// watchAt is watcher.followAt for etcd's API. It requests progress at once, while the watch catches up, and after each event.
func (c *coordination) watchAt(ctx context.Context, node int) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	stream := clientv3.NewWatcher(c.etcd[node])
	defer stream.Close()
	responses := stream.Watch(ctx, c.load.prefix, clientv3.WithPrefix(), clientv3.WithRev(int64(c.watcher.revision+1)))
	_ = stream.RequestProgress(ctx) // a failure ends the watch too
	for got := range responses {
		if got.IsProgressNotify() {
			c.watcher.take(line{Type: "progress", Revision: uint64(got.Header.Revision)})
			c.count(etcdMarks)
			continue
		}
		for _, e := range got.Events {
			revision := uint64(e.Kv.ModRevision)
			if complaint := c.watcher.take(line{
				Type: strings.ToLower(e.Type.String()), KeyBytes: e.Kv.Key, Value: string(e.Kv.Value),
				Revision: revision, ModRevision: revision, Version: uint64(e.Kv.Version),
			}); complaint != "" {
				c.violate("watch through etcd's API of %s: %s", c.run.nodes[node].ID, complaint)
			}
			c.count(etcdEvents)
		}
		_ = stream.RequestProgress(ctx) // as above
	}
}
