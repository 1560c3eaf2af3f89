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

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/node"
)

// startSmall starts a node whose guards are sized for 512 MiB. The test must not be parallel.
func startSmall(t *testing.T, change ...func(*config.Config, *node.Options)) *node.Node {
	t.Helper()
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(512 << 20))
	return startNode(t, append(change, steady)...)
}

// putter returns a function that puts values of a size over many connections, without retries.
func putter(t *testing.T, n *node.Node, conns, size int) func(ctx context.Context, i int) error {
	t.Helper()
	stores, value := make([]pb.KVClient, conns), make([]byte, size)
	for i := range stores {
		stores[i] = pb.NewKVClient(connect(t, n).ActiveConnection())
	}
	return func(ctx context.Context, i int) error {
		return errorOf(stores[i%conns].Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, i), Value: value}))
	}
}

// Three API servers have 1000 writes in flight each, on the connections of ten resources.
func TestBurstOfABigKubernetesSucceedsOnASmallNode(t *testing.T) {
	long.Test(t)
	burst(t, 3000, putter(t, startSmall(t), 30, 30<<10))
}

func TestWritesBeyondTheBacklogAreRejectedWithoutWaiting(t *testing.T) {
	long.Test(t)
	var stuck atomic.Bool
	disk, resume := context.WithTimeout(t.Context(), time.Minute)
	defer resume()
	n := startSmall(t, inflightBytes(16<<20), func(_ *config.Config, o *node.Options) {
		o.Phase = func(phase string, _ bool) {
			if phase == "apply" && stuck.Load() {
				<-disk.Done()
			}
		}
	})
	put := putter(t, n, 150, 60<<10)
	stuck.Store(true)
	var applied atomic.Int64
	burst(t, 150*16, func(ctx context.Context, i int) error {
		err := put(ctx, i) // the first ones time out unless a rejection comes earlier
		resume()
		if errors.Is(err, rpctypes.ErrGRPCRequestTooManyRequests) {
			return nil
		}
		applied.Add(1)
		return err
	})
	resp, err := connect(t, n).Get(withinAMinute(t), "", clientv3.WithPrefix(), clientv3.WithCountOnly())
	if err != nil || resp.Count != applied.Load() || resp.Count == 0 {
		t.Errorf("%d puts have succeeded, and the keys are %v, %v", applied.Load(), resp, err)
	}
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
	const mostBytes = 256 << 10 // the windows of both sides included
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
		for j := 0; j < renewals && err == nil; j++ {
			err = all[i].Send(&pb.LeaseKeepAliveRequest{ID: int64(1 + j%2)})
		}
		return err
	})
	for last := int64(-1); passed.Load() != last && ctx.Err() == nil; sleep.For(ctx, 2*time.Second) {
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
