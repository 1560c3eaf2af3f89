package etcdapi_test

import (
	"context"
	"net"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

func TestStandbyClosesTheConnectionsOfWriters(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, ctx := startNode(t), withinAMinute(t)
	source := kv.StandbySource{Kind: kv.SourceSett, Endpoints: []string{"http://" + startNode(t).HTTPAddr()}}
	wantError(t, errorOf(n.Standby().Follow(ctx, n.Replica().Own(), source, &request.Trace{})), nil)
	open := func() (*clientv3.Client, context.Context) {
		life, end := context.WithCancel(ctx)
		dial := grpc.WithContextDialer(func(ctx context.Context, addr string) (net.Conn, error) {
			c, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
			return endingConn{c, end}, err
		})
		return connect(t, n, func(c *clientv3.Config) { c.DialOptions = append(c.DialOptions, dial) }), life
	}
	reader, reading := open()
	writer, writing := open()
	renewer, renewing := open()
	wantError(t, errorOf(reader.MemberList(ctx)), nil)
	if errorOf(writer.Put(ctx, "k", "v")) == nil || errorOf(openRenewals(t, renewer, 1).Recv()) == nil {
		t.Fatal("the standby takes writes")
	}
	<-writing.Done()
	<-renewing.Done()
	wantError(t, ctx.Err(), nil)
	wantError(t, reading.Err(), nil)
}

// endingConn calls end when it is closed.
type endingConn struct {
	net.Conn
	end func()
}

func (c endingConn) Close() error {
	c.end()
	return c.Conn.Close()
}
