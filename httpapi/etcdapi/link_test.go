package etcdapi_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

// link is a client's connection that calls a function before each write and after each read, with the number of bytes.
type link struct {
	net.Conn
	pass func(bytes int)
}

func (l link) Read(p []byte) (int, error) {
	n, err := l.Conn.Read(p)
	l.pass(n)
	return n, err
}

func (l link) Write(p []byte) (int, error) {
	l.pass(len(p))
	return l.Conn.Write(p)
}

// dialLink connects over a link. Its socket has a small buffer, so that the server notices the link's rate.
func dialLink(ctx context.Context, addr string, pass func(bytes int)) (net.Conn, error) {
	c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return link{c, pass}, c.(*net.TCPConn).SetReadBuffer(256 << 10)
}

// connectOver returns a connection to n over a link. Its calls are not retried.
func connectOver(t *testing.T, n *node.Node, pass func(bytes int)) *grpc.ClientConn {
	t.Helper()
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		return dialLink(ctx, addr, pass)
	})
	return connect(t, n, func(c *clientv3.Config) {
		c.DialOptions, c.MaxUnaryRetries = append(c.DialOptions, dial), 1
	}).ActiveConnection()
}

func inflightBytes(n int64) func(*config.Config, *node.Options) {
	return func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = n }
}

func TestCallsThatShareASlowLinkKeepTheirConnection(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const calls, bytesPerSecond = 80, 1500 << 10 // the calls that fit in memory need 7 s for one piece each
	value := []byte(strings.Repeat("v", 250<<10))
	for name, call := range map[string]func(context.Context, pb.KVClient) error{
		"gets": func(ctx context.Context, c pb.KVClient) error {
			_, err := c.Range(ctx, &pb.RangeRequest{Key: []byte("a")})
			return err
		},
		"puts": func(ctx context.Context, c pb.KVClient) error {
			_, err := c.Put(ctx, &pb.PutRequest{Key: []byte("a"), Value: value})
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, ctx := startNode(t, steady, inflightBytes(14<<20)), withinAMinute(t)
			newWeb(t, n).want("PUT /v1/kv/a", string(value), 201, "")
			c := pb.NewKVClient(connectOver(t, n, func(bytes int) {
				wait.For(ctx, time.Duration(bytes)*time.Second/bytesPerSecond)
			}))
			var wg sync.WaitGroup
			for range calls {
				wg.Go(func() {
					if err := call(ctx, c); err != nil {
						t.Error(err)
					}
				})
			}
			wg.Wait()
		})
	}
}

// beginRange asks for a key, and returns when the server has begun to send the response.
func beginRange(t *testing.T, c *grpc.ClientConn, key string) grpc.ClientStream {
	t.Helper()
	limit := grpc.MaxCallRecvMsgSize(1 << 30)
	stream, err := c.NewStream(withinAMinute(t), &grpc.StreamDesc{}, pb.KV_Range_FullMethodName, limit)
	if err == nil {
		err = stream.SendMsg(&pb.RangeRequest{Key: []byte(key)})
	}
	if err == nil {
		_, err = stream.Header()
	}
	if err != nil {
		t.Fatal(err)
	}
	return stream
}

func TestUnreadStreamOfABusyConnectionIsEvicted(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, ctx := startNode(t, steady, inflightBytes(4<<20)), withinAMinute(t)
	w, c := newWeb(t, n), connect(t, n, smallWindows)
	w.want("PUT /v1/kv/big?timeout=1m", strings.Repeat("v", 8<<20), 201, "")
	w.want("PUT /v1/kv/small", strings.Repeat("v", 100<<10), 201, "")
	unread := beginRange(t, c.ActiveConnection(), "big")
	go func() {
		for wait.For(ctx, 20*time.Millisecond) {
			_, _ = c.Get(ctx, "small") // it fails when the connection is closed
		}
	}()
	if w.want("GET /v1/kv/big?timeout=1m", "", 200, "vvv"); unread.RecvMsg(&pb.RangeResponse{}) == nil {
		t.Error("the stream has kept the memory that another response needed")
	}
}

// suspend sends a request such as "PUT http://host/path" whose body stalls after start, until the test ends.
func suspend(t *testing.T, via http.RoundTripper, request, start string) {
	t.Helper()
	method, url, _ := strings.Cut(request, " ")
	rest, end := io.Pipe()
	t.Cleanup(func() { _ = end.Close() })
	req, err := http.NewRequestWithContext(t.Context(), method, url, io.MultiReader(strings.NewReader(start), rest))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/grpc") // the other protocols accept any type
	go func() {
		if resp, err := via.RoundTrip(req); err == nil {
			_ = resp.Body.Close()
		}
	}()
}

func TestSuspendedWritersKeepNoOtherWriteOut(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const capacity = 2 << 20
	for name, tt := range map[string]struct {
		request, start string
		calls          int // more than fit
	}{
		"gRPC":     {"POST " + pb.KV_Put_FullMethodName, "\x00\x00\x10\x00\x00", 12},
		"gateway":  {"POST /v3/kv/put", `{"value":"` + strings.Repeat("A", 40<<10), 24},
		"HTTP API": {"PUT /v1/kv/a?timeout=1m", "v", 36},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n, ctx := startNode(t, steady, inflightBytes(capacity)), withinAMinute(t)
			w, suspended := newWeb(t, n), &http.Transport{Protocols: new(http.Protocols)}
			suspended.Protocols.SetHTTP1(name != "gRPC")
			suspended.Protocols.SetUnencryptedHTTP2(name == "gRPC")
			method, path, _ := strings.Cut(tt.request, " ")
			for range tt.calls {
				suspend(t, suspended, method+" "+w.base+path, tt.start)
			}
			awaitGauge(w, "sett_http_inflight_bytes", func(n float64) bool { return n > capacity*3/4 })
			wait.For(ctx, time.Second) // for the other calls
			w.want("PUT /v1/kv/small?timeout=3s", strings.Repeat("v", 8<<10), 201, "")
			w.want("PUT /v1/kv/big?timeout=1m", strings.Repeat("v", 1<<20), 201, "")
		})
	}
}

func TestUnreadResponseWithinTheWindowStaysAdmitted(t *testing.T) {
	t.Parallel()
	const size = 60000
	n := startNode(t)
	w := newWeb(t, n)
	w.want("PUT /v1/kv/a", strings.Repeat("v", size), 201, "")
	narrow := &http.Transport{Protocols: new(http.Protocols), HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 1024}}
	narrow.Protocols.SetUnencryptedHTTP2(true)
	raw := web{t, &http.Client{Transport: narrow}, w.base}
	const rangeOfA, grpcType = "\x00\x00\x00\x00\x03\x0a\x01a", "application/grpc"
	resp := raw.open("POST "+pb.KV_Range_FullMethodName, strings.NewReader(rangeOfA), "Content-Type", grpcType)
	awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n >= size })
	if got, err := io.Copy(io.Discard, resp.Body); got < size || err != nil {
		t.Fatalf("the response has %d bytes: %v", got, err)
	}
	awaitGauge(w, "sett_response_bytes", func(n float64) bool { return n == 0 })
}

func TestSlowReadersOfBigValuesGiveWayToOtherResponses(t *testing.T) {
	long.Test(t)
	t.Parallel()
	const valueBytes, bytesPerSecond = 16 << 20, 500 << 10 // such a reader never stalls, and needs 32 s
	type passer = func(bytes int)
	overHTTP := func(request, body string) func(*testing.T, *node.Node, passer) func() {
		return func(t *testing.T, n *node.Node, pass passer) func() {
			dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return dialLink(ctx, addr, pass) }
			w := web{t, &http.Client{Transport: &http.Transport{DialContext: dial}}, newWeb(t, n).base}
			resp := w.open(request, strings.NewReader(body))
			return func() { _, _ = io.Copy(io.Discard, resp.Body) }
		}
	}
	for name, begin := range map[string]func(*testing.T, *node.Node, passer) (read func()){
		"HTTP API": overHTTP("GET /v1/kv/a", ""),
		"gateway":  overHTTP("POST /v3/kv/range", `{"key":"YQ=="}`),
		"gRPC": func(t *testing.T, n *node.Node, pass passer) func() {
			stream := beginRange(t, connectOver(t, n, pass), "a")
			return func() { _ = stream.RecvMsg(&pb.RangeResponse{}) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := startNode(t, steady, func(c *config.Config, _ *node.Options) {
				c.MaxValueBytes, c.MaxInflightBytes = valueBytes, 24<<20 // two responses fit
			})
			w, ctx := newWeb(t, n), t.Context()
			w.want("PUT /v1/kv/a?timeout=1m", strings.Repeat("v", valueBytes), 201, "")
			for range 2 {
				go begin(t, n, func(bytes int) { wait.For(ctx, time.Duration(bytes)*time.Second/bytesPerSecond) })()
			}
			w.want("GET /v1/kv/a?timeout=1m", "", 200, "vvv")
		})
	}
}
