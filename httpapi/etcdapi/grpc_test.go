package etcdapi_test

import (
	"errors"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	reflectionpb "google.golang.org/grpc/reflection/grpc_reflection_v1"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
)

func TestHealthAndReflection(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx := withinAMinute(t)
	if resp, err := healthpb.NewHealthClient(c.ActiveConnection()).Check(ctx, &healthpb.HealthCheckRequest{}); resp.GetStatus() != healthpb.HealthCheckResponse_SERVING {
		t.Errorf("health: %v, %v", resp, err)
	}
	stream, err := reflectionpb.NewServerReflectionClient(c.ActiveConnection()).ServerReflectionInfo(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for _, service := range []string{"etcdserverpb.KV", "v3lockpb.Lock"} {
		err := stream.Send(&reflectionpb.ServerReflectionRequest{MessageRequest: &reflectionpb.ServerReflectionRequest_FileContainingSymbol{FileContainingSymbol: service}})
		if resp, recvErr := stream.Recv(); resp.GetFileDescriptorResponse() == nil {
			t.Errorf("reflection of %s: %v, %v, %v", service, resp, err, recvErr)
		}
	}
}

func TestRequestSizeIsBounded(t *testing.T) {
	t.Parallel()
	n := startNode(t, steady, func(c *config.Config, _ *node.Options) { c.MaxValueBytes, c.MaxRequestBytes = 1<<20, 2<<20 })
	ctx, c := withinAMinute(t), connect(t, n, func(c *clientv3.Config) { c.MaxCallSendMsgSize = 8 << 20 })
	if _, err := c.Put(ctx, "a", strings.Repeat("v", 3<<20)); !errors.Is(err, rpctypes.ErrRequestTooLarge) {
		t.Errorf("a request of 3 MiB: %v", err)
	}
	if _, err := c.Authenticate(ctx, "a", strings.Repeat("v", 32<<10)); !errors.Is(err, rpctypes.ErrRequestTooLarge) {
		t.Errorf("a login of 32 KiB: %v", err)
	}
	for _, size := range []int{0, 64 << 10, 256<<10 - 60, 512<<10 + 1, 1 << 20} { // around the sizes of pieces
		value := strings.Repeat("0123456", size)[:size]
		_, putErr := c.Put(ctx, "a", value)
		if resp, err := c.Get(ctx, "a"); err != nil || putErr != nil || string(resp.Kvs[0].Value) != value {
			t.Errorf("a value of %d bytes is not returned: %v, %v", size, putErr, err)
		}
	}
}

// awaitGauge waits until ok accepts the value of a metric.
func awaitGauge(w web, name string, ok func(float64) bool) {
	w.t.Helper()
	ctx := withinAMinute(w.t)
	for value := 0.0; ; wait.For(ctx, 5*time.Millisecond) {
		if ctx.Err() != nil {
			w.t.Fatalf("%s stays at %v", name, value)
		}
		text, _ := io.ReadAll(w.open("GET /metrics", nil).Body)
		if m := regexp.MustCompile(`(?m)^` + name + ` (.*)$`).FindSubmatch(text); m != nil {
			if value, _ = strconv.ParseFloat(string(m[1]), 64); ok(value) {
				return
			}
		}
	}
}

func TestUnreadResponseStaysAdmitted(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	ctx, w := withinAMinute(t), newWeb(t, n)
	c := connect(t, n, smallWindows)
	if _, err := c.Put(ctx, "a", strings.Repeat("v", 1<<20)); err != nil {
		t.Fatal(err)
	}
	stream, err := c.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Range_FullMethodName)
	if err == nil {
		err = stream.SendMsg(&pb.RangeRequest{Key: []byte("a")})
	}
	if err == nil {
		_, err = stream.Header() // the server has begun to send
	}
	if err != nil {
		t.Fatal(err)
	}
	wantPut(t, c, "b", nil) // the connection serves other calls meanwhile
	awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n >= 1<<19 })
	if err := stream.RecvMsg(&pb.RangeResponse{}); err != nil {
		t.Fatal(err)
	}
	awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n == 0 })
}

func TestNewConnectionsMayBeginManyCallsAtOnce(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	requireTokens(t, n)
	ctx := metadata.AppendToOutgoingContext(withinAMinute(t), "token", shopToken)
	var wg sync.WaitGroup
	for range 3 {
		conn := connect(t, n).ActiveConnection()
		for range 600 {
			wg.Go(func() {
				if _, err := pb.NewKVClient(conn).Put(ctx, &pb.PutRequest{Key: []byte("shop/a")}, grpc.WaitForReady(true)); err != nil {
					t.Error(err)
				}
			})
		}
	}
	wg.Wait()
}

// A client creates all its watches at once when it reconnects, and does not retry one that is rejected.
func TestWatchesWaitForTheLimitOfRequests(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(c *config.Config, _ *node.Options) { c.LimitRequests = 20 })
	ctx := withinAMinute(t)
	for err := error(nil); err == nil; {
		_, err = c.Put(ctx, "b", "")
	}
	for range 5 {
		if r := <-c.Watch(ctx, "a", clientv3.WithCreatedNotify()); r.Err() != nil || !r.Created {
			t.Fatalf("created %t: %v", r.Created, r.Err())
		}
	}
}

func TestLimitsHoldOnTheEtcdPort(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(c *config.Config, _ *node.Options) { c.LimitRequests, c.LimitConnections = 1, 1 })
	ctx := withinAMinute(t)
	var err error
	for err == nil {
		_, err = c.Put(ctx, "a", "1")
	}
	if !errors.Is(err, rpctypes.ErrTooManyRequests) {
		t.Errorf("beyond limit-requests: %v", err)
	}
	newWeb(t, n).want("POST /v3/kv/range", "{}", 429, "limit of connections")
}
