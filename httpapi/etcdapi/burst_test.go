package etcdapi_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

// smallWindows makes a client take only the start of a response until it is read, and send WINDOW_UPDATE frames all the
// time.
func smallWindows(c *clientv3.Config) {
	c.DialOptions = []grpc.DialOption{grpc.WithStaticConnWindowSize(64 << 10), grpc.WithStaticStreamWindowSize(64 << 10)}
}

// burst makes n calls at once, each of which must succeed.
func burst(t *testing.T, n int, call func(ctx context.Context, i int) error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	var failed atomic.Bool
	for i := range n {
		wg.Go(func() {
			if err := call(ctx, i); err != nil && !failed.Swap(true) {
				t.Errorf("call %d of %d: %v", i, n, err)
				cancel()
			}
		})
	}
	wg.Wait()
}

// getOrPut reads the key "a" for an even i, and writes another key for an odd one.
func getOrPut(ctx context.Context, c *clientv3.Client, i int) (err error) {
	if store := pb.NewKVClient(c.ActiveConnection()); i%2 == 0 {
		_, err = store.Range(ctx, &pb.RangeRequest{Key: []byte("a")}, grpc.WaitForReady(true))
	} else {
		_, err = store.Put(ctx, &pb.PutRequest{Key: fmt.Append(nil, i), Value: []byte("v")}, grpc.WaitForReady(true))
	}
	return err
}

func TestBurstOnOneConnectionSucceeds(t *testing.T) {
	long.Test(t)
	c := connect(t, startNode(t, steady), smallWindows)
	if _, err := c.Put(withinAMinute(t), "a", strings.Repeat("v", 1<<10)); err != nil {
		t.Fatal(err)
	}
	burst(t, long.Size(6000, 50_000), func(ctx context.Context, i int) error { return getOrPut(ctx, c, i) })
}

func TestBurstOnManyConnectionsWaitsForSlots(t *testing.T) {
	long.Test(t)
	n := startNode(t, steady, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 2 << 20 }) // about 150 slots
	clients := make([]*clientv3.Client, 20)
	for i := range clients {
		clients[i] = connect(t, n, smallWindows)
	}
	burst(t, 3000, func(ctx context.Context, i int) error { return getOrPut(ctx, clients[i/2%len(clients)], i) })
}

func TestLongStreamsDoNotStarveOtherCalls(t *testing.T) {
	t.Parallel()
	_, c := start(t, steady)
	ctx := withinAMinute(t)
	for i := range 1100 { // more than the short calls of a connection
		stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
		if err != nil {
			t.Fatalf("stream %d: %v", i, err)
		}
		defer stream.CloseSend()
	}
	wantPut(t, c, "a", nil)
}

func TestManyWatchesOnOneStreamGetTheirEvents(t *testing.T) {
	t.Parallel()
	watches := long.Size(2000, 200_000) // the full size needs a machine with 4 GiB
	_, c := start(t, steady)
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for i := range watches {
			create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: fmt.Append(nil, i%100)}}
			_ = stream.Send(&pb.WatchRequest{RequestUnion: create}) // Recv returns the error
		}
	}()
	for i := range watches {
		if resp, err := stream.Recv(); err != nil || resp.Canceled {
			t.Fatalf("watch %d: %v, %v", i, resp, err)
		}
	}
	wantPut(t, c, "7", nil)
	for i := range watches / 100 {
		if resp, err := stream.Recv(); len(resp.GetEvents()) != 1 || resp.WatchId%100 != 7 {
			t.Fatalf("event %d: %v, %v", i, resp, err)
		}
	}
}
