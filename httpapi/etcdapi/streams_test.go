package etcdapi_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

// putter returns a function that puts values of a size over many connections, without retries.
func putter(t *testing.T, addr string, conns, size int) func(ctx context.Context, i int) error {
	t.Helper()
	stores, value := make([]pb.KVClient, conns), make([]byte, size)
	for i := range stores {
		c, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		stores[i] = pb.NewKVClient(c)
	}
	return func(ctx context.Context, i int) error {
		return errorOf(stores[i%conns].Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, i), Value: value}))
	}
}

// startWithin starts a node whose guards are sized for so much memory. The test must not be parallel.
func startWithin(t *testing.T, memoryBytes int64) *node.Node {
	t.Helper()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(memoryBytes))
	return startNode(t, steady)
}

// Three API servers have 1000 writes in flight each, on the connections of ten resources.
func TestBurstOfABigKubernetesSucceedsOnASmallNode(t *testing.T) {
	long.Test(t)
	burst(t, 3000, putter(t, startWithin(t, 384<<20).EtcdAddr(), 30, 30<<10))
}

func TestWritesBeyondTheBacklogAreRejected(t *testing.T) {
	t.Parallel()
	for name, account := range map[string]func(*gate.Gate) *budget.Account{
		"memory": func(g *gate.Gate) *budget.Account { return g.Budget.Requests },
		"slots":  func(g *gate.Gate) *budget.Account { return g.Calls },
	} {
		t.Run(name, func(t *testing.T) {
			const conns, calls = 4, 64
			const backlogBytes, valueBytes = 1 << 20, 60 << 10
			store, addr := serveSwitched(t, nil, func(g *gate.Gate) {
				g.Conns.Backlog.Max = backlogBytes
				for range 4 { // no call gets any
					(&budget.Grant{Account: account(g)}).Add(account(g).Capacity() / 2)
				}
			})
			store.ready.Store(true)
			ctx, cancel := context.WithTimeout(t.Context(), 19*time.Second) // after 20 s, any wait ends in a rejection
			defer cancel()
			put, results := putter(t, addr, conns, valueBytes), make(chan error, calls)
			for i := range calls {
				go func() { results <- put(ctx, i) }()
			}
			for range calls - backlogBytes/valueBytes - conns {
				if err := <-results; !errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests) {
					t.Fatalf("a put beyond the backlog: %v", err)
				}
			}
		})
	}
}

// openStreams opens n streams in bursts that leave room for their first calls, which count while they are in flight.
func openStreams(t *testing.T, n int, open func(context.Context, int) error) {
	t.Helper()
	for ; n > 0; n /= 2 {
		burst(t, n-n/2, open)
	}
}

func TestStreamsOfRenewalsFitTheMemory(t *testing.T) {
	long.Test(t)
	const memoryBytes, fitting = 280 << 20, 3189 // of 26 KiB in 81 MiB, beside the connection
	ctx, c := withinAMinute(t), connect(t, startWithin(t, memoryBytes))
	renew := func(context.Context, int) error {
		stream, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: 1}) // Recv returns the error
		return errorOf(stream.Recv())
	}
	openStreams(t, fitting, renew)
	if err := renew(ctx, 0); status.Code(err) != codes.Unavailable {
		t.Errorf("one stream more: %v", err)
	}
}

func TestWatchesLeaveStreamsForRenewals(t *testing.T) {
	long.Test(t)
	const memoryBytes, fitting = 280 << 20, 1734 // of 42.5 KiB in 72 MiB, beside the connection
	ctx, c := withinAMinute(t), connect(t, startWithin(t, memoryBytes))
	create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")}}
	watch := func(context.Context, int) error {
		stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
		if err != nil {
			return err
		}
		_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv returns the error
		return errorOf(stream.Recv())
	}
	openStreams(t, fitting, watch)
	if err := watch(ctx, 0); status.Code(err) != codes.Unavailable {
		t.Errorf("one stream more: %v", err)
	}
	wantError(t, errorOf(c.KeepAliveOnce(ctx, 1)), rpctypes.ErrLeaseNotFound)
}

// updateCounter counts the frames by which the server widens the window of the first stream.
type updateCounter struct {
	net.Conn
	updates *atomic.Int64
}

func (c updateCounter) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.updates.Add(int64(bytes.Count(p[:n], []byte("\x00\x00\x04\x08\x00\x00\x00\x00\x01"))))
	return n, err
}

func TestWindowWidensByTheWholeMessage(t *testing.T) {
	t.Parallel()
	var updates atomic.Int64
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return updateCounter{c, &updates}, err
	})
	c := connect(t, startNode(t, steady), func(c *clientv3.Config) { c.DialOptions = []grpc.DialOption{dial} })
	if _, err := c.Put(withinAMinute(t), "a", string(make([]byte, 1<<20))); err != nil || updates.Load() != 1 {
		t.Errorf("the put has needed %d updates of its window: %v", updates.Load(), err)
	}
}

func TestUnreadRenewalsTakeLittleMemoryAndAllArrive(t *testing.T) {
	long.Test(t)
	const streams, renewals = 50, 6000
	const mostBytes = 400 << 10 // the windows of both sides included
	n := startNode(t, steady, inflightBytes(2<<20))
	var passed atomic.Int64
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return dialLink(ctx, addr, func(bytes int) { passed.Add(int64(bytes)) })
	})
	ctx := withinAMinute(t)
	c := connect(t, n, smallWindows, func(c *clientv3.Config) { c.DialOptions = append(c.DialOptions, dial) })
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	before := heap()
	all := make([]pb.Lease_LeaseKeepAliveClient, streams)
	burst(t, streams, func(_ context.Context, i int) (err error) {
		all[i], err = pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(ctx)
		if err == nil {
			all[i].Context() // otherwise the client keeps each request for a retry
		}
		for j := 0; j < renewals && err == nil; j++ {
			err = all[i].Send(&pb.LeaseKeepAliveRequest{ID: int64(1 + j%2)})
		}
		return err
	})
	for last := int64(-1); passed.Load() != last && ctx.Err() == nil; wait.For(ctx, 2*time.Second) {
		last = passed.Load() // until the windows are full
	}
	each := (heap() - before) / streams
	t.Logf("each stream takes %d KiB", each>>10)
	if each > mostBytes {
		t.Errorf("want %d KiB at most", mostBytes>>10)
	}
	for j := range renewals {
		if resp, err := all[0].Recv(); resp.GetID() != int64(1+j%2) {
			t.Fatalf("response %d: %v, %v", j, resp, err)
		}
	}
}
