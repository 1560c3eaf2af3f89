package soak

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/connectivity"

	"github.com/settkv/sett/test/histories"
)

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
