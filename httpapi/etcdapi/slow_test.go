package etcdapi_test

import (
	"bufio"
	"io"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

func TestSlowWatchersOfBothProtocolsStayUntilTheirMemoryIsNeeded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const valueBytes = 8 << 20 // more than the sockets take
	for name, watch := range map[string]func(*testing.T, *node.Node) (next func() bool){
		"gateway": func(t *testing.T, n *node.Node) func() bool {
			resp := newWeb(t, n).open("POST /v3/watch", strings.NewReader(`{"create_request":{"key":"YQ=="}}`))
			lines := bufio.NewReader(resp.Body)
			return func() bool { _, err := lines.ReadString('\n'); return err == nil }
		},
		"gRPC": func(t *testing.T, n *node.Node) func() bool {
			limit := grpc.MaxCallRecvMsgSize(2 * valueBytes)
			c := pb.NewWatchClient(connect(t, n, smallWindows).ActiveConnection())
			stream, err := c.Watch(withinAMinute(t), limit)
			if err == nil {
				create := &pb.WatchRequest_CreateRequest{CreateRequest: &pb.WatchCreateRequest{Key: []byte("a")}}
				err = stream.Send(&pb.WatchRequest{RequestUnion: create})
			}
			if err != nil {
				t.Fatal(err)
			}
			return func() bool { _, err := stream.Recv(); return err == nil }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, steady, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 4 << 20 })
			w, next := newWeb(t, n), watch(t, n)
			stall := func(fill string) {
				w.want("PUT /v1/kv/a?timeout=1m", strings.Repeat(fill, valueBytes), 204, "")
				awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n >= valueBytes })
			}
			w.want("PUT /v1/kv/b?timeout=1m", strings.Repeat("b", valueBytes), 201, "")
			if !next() {
				t.Fatal("the watch is not created")
			}
			if w.want("PUT /v1/kv/a", "", 201, ""); !next() {
				t.Fatal("the watch gets no event")
			}
			stall("1")
			if wait.For(t.Context(), 12*time.Second); !next() {
				t.Fatal("the watch has ended although nobody needs its memory")
			}
			awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n < valueBytes })
			stall("2")
			if w.want("GET /v1/kv/b?timeout=1m", "", 200, "bbb"); next() {
				t.Error("the watch has kept the memory that another response needed")
			}
		})
	}
}

func TestGatewayClientMayPauseWhileNobodyNeedsItsMemory(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const valueBytes = 8 << 20 // more than the sockets take
	w := newWeb(t, startNode(t, steady))
	w.want("PUT /v1/kv/a?timeout=1m", strings.Repeat("v", valueBytes), 201, "")
	resp := w.open("POST /v3/kv/range", strings.NewReader(`{"key":"YQ=="}`))
	wait.For(t.Context(), 13*time.Second)
	if n, err := io.Copy(io.Discard, resp.Body); err != nil || n < valueBytes {
		t.Errorf("the response has %d bytes: %v", n, err)
	}
}
