package etcdapi_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

func TestSimultaneousBigListsTakeTurns(t *testing.T) {
	t.Parallel()
	n, c := start(t, steady, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 512 << 10 })
	for i := range 10 {
		putNumbered(t, c, fmt.Sprintf("%02d/%%d", i), 10, 10_000)
	}
	ctx, w := withinAMinute(t), newWeb(t, n)
	var all sync.WaitGroup
	for range 6 {
		all.Go(func() { // without the retries of etcd's client
			resp, err := pb.NewKVClient(c.ActiveConnection()).Range(ctx, &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}})
			if len(resp.GetKvs()) != 100 {
				t.Errorf("%d keys: %v", len(resp.GetKvs()), err)
			}
		})
		all.Go(func() { w.want("POST /v3/kv/range", `{"key":"AA==","range_end":"AA=="}`, 200, `"count":"100"`) })
		all.Go(func() { w.want("GET /v1/kv?timeout=1m", "", 200, `"count":100`) })
	}
	all.Wait()
	awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n == 0 })
}

func TestRangeJustWithinTheMemoryLimitIsServed(t *testing.T) {
	t.Parallel()
	const inflight, keys = 256 << 10, 200
	_, c := start(t, steady, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = inflight })
	for i := range keys / 10 {
		putNumbered(t, c, fmt.Sprintf("%02d/%%d", i), 10, 8*inflight/keys-300)
	}
	all := &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}
	resp, err := pb.NewKVClient(c.ActiveConnection()).Range(withinAMinute(t), all)
	if len(resp.GetKvs()) != keys {
		t.Errorf("%d keys: %v", len(resp.GetKvs()), err)
	}
}

func TestOnlyReadsAreRejectedAsUnavailable(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(c *config.Config, _ *node.Options) { c.LimitRequests = 1 })
	ctx, raw := withinAMinute(t), pb.NewKVClient(c.ActiveConnection())
	var read, write error
	for read == nil {
		_, read = raw.Range(ctx, &pb.RangeRequest{Key: []byte("a")})
	}
	for write == nil {
		_, write = raw.Put(ctx, &pb.PutRequest{Key: []byte("a")})
	}
	if status.Code(read) != codes.Unavailable || !strings.Contains(read.Error(), "limit of requests") {
		t.Errorf("a read: %v", read)
	}
	if !errors.Is(write, rpctypes.ErrGRPCRequestTooManyRequests) {
		t.Errorf("a write: %v", write)
	}
}
