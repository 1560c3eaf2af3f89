package etcdapi_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/node"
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

// connectOver returns a connection to n over a link. Its calls are not retried.
func connectOver(t *testing.T, n *node.Node, pass func(bytes int)) *grpc.ClientConn {
	t.Helper()
	dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		return link{c, pass}, err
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
				sleep.For(ctx, time.Duration(bytes)*time.Second/bytesPerSecond)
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
		for sleep.For(ctx, 20*time.Millisecond) {
			_, _ = c.Get(ctx, "small") // it fails when the connection is closed
		}
	}()
	if w.want("GET /v1/kv/big?timeout=1m", "", 200, "vvv"); unread.RecvMsg(&pb.RangeResponse{}) == nil {
		t.Error("the stream has kept the memory that another response needed")
	}
}
