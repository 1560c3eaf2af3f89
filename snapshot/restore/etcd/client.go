package etcd

import (
	"context"
	"crypto/tls"
	"errors"
	"math"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// Config says how to reach a running etcd.
type Config struct {
	// Endpoints are members of one cluster, as HOST:PORT or as URLs. If one is unavailable, the next one is used.
	Endpoints []string
	// ClusterID is etcd's id. If it is 0, the first response sets it. The responses of other clusters are rejected.
	ClusterID uint64
	// TLS is used for endpoints with https://, and for those without a scheme. If it is nil, only the former use TLS.
	TLS            *tls.Config
	User, Password string
	// Timeout bounds each request. A request for a range of keys gets RangeTimeout, if that is longer.
	Timeout, RangeTimeout time.Duration
	// WithoutUsers leaves Source.Auth empty. Reading it needs the role root, and space for a snapshot in Scratch.
	WithoutUsers bool
	// Scratch is the system's temporary directory if it is zero.
	Scratch etcdfile.Disk
}

// Client sends requests to any member of a running etcd. It is safe for concurrent use.
type Client struct {
	cfg Config
	// imports is set by Dial: the client serves one Source, and its errors give advice about sett import.
	imports bool
	conns   []*Conn
	at      atomic.Int64 // the connection in use
	cluster atomic.Uint64
	seen    atomic.Int64
	leases  leaseCache
}

// NewClient returns a client, which connects at its first request. The caller must close it.
func NewClient(cfg Config) (*Client, error) {
	if len(cfg.Endpoints) == 0 {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "no endpoint of etcd was given")
	}
	if cfg.Scratch.Available == nil {
		cfg.Scratch = etcdfile.Disk{Available: func() int64 { return math.MaxInt64 }}
	}
	c := &Client{cfg: cfg, leases: leaseCache{seconds: map[kv.LeaseID]int64{}}}
	c.cluster.Store(cfg.ClusterID)
	for _, endpoint := range cfg.Endpoints {
		conn, err := c.Connect(endpoint)
		if err != nil {
			c.Close()
			return nil, err
		}
		conn.logins, c.conns = pb.NewAuthClient(conn), append(c.conns, conn)
	}
	return c, nil
}

// Close closes the connections to the endpoints.
func (c *Client) Close() {
	for _, conn := range c.conns {
		conn.Close()
	}
}

// Conns returns the connection to each endpoint.
func (c *Client) Conns() []*Conn { return c.conns }

// ClusterID returns etcd's id, or 0 while it is unknown.
func (c *Client) ClusterID() uint64 { return c.cluster.Load() }

// Seen returns the highest revision in any response.
func (c *Client) Seen() kv.Revision { return kv.Revision(c.seen.Load()) }

// ForgetSeen limits Seen to later responses.
func (c *Client) ForgetSeen() { c.seen.Store(0) }

// Do calls requests with the connection in use. If they fail because of that endpoint, it tries each other one once.
func (c *Client) Do(ctx context.Context, requests func(*Conn) error) (err error) {
	first, n := c.at.Load(), int64(len(c.conns))
	for i := first; i < first+n; i++ {
		failure := requests(c.conns[i%n])
		if e, ok := errors.AsType[*requestError](failure); !ok || !e.blamesEndpoint() {
			return failure
		}
		if err == nil || rankOf(failure) >= rankOf(err) {
			err = failure
		}
		// The next call avoids a silent member also if this one has no time left.
		c.at.CompareAndSwap(i%n, (i+1)%n)
		if end, limited := ctx.Deadline(); limited && time.Until(end) <= 0 {
			break
		}
	}
	return err
}

// rankOf orders the failures of endpoints by how much they say. An endpoint that is down says least.
func rankOf(err error) int {
	switch {
	case certs.Expired(err):
		return 2
	case errors.Is(err, errOtherCluster):
		return 1
	}
	return 0
}

// Invoke implements [grpc.ClientConnInterface] with Do.
func (c *Client) Invoke(ctx context.Context, method string, req, res any, opts ...grpc.CallOption) error {
	return c.Do(ctx, func(conn *Conn) error { return conn.Invoke(ctx, method, req, res, opts...) })
}

// NewStream implements [grpc.ClientConnInterface] with the connection in use.
func (c *Client) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	return c.conns[c.at.Load()].NewStream(ctx, desc, method, opts...)
}

// Newest returns etcd's revision by a linearizable read. The member that responds has applied all earlier writes.
func Newest(ctx context.Context, via grpc.ClientConnInterface) (kv.Revision, error) {
	res, err := pb.NewKVClient(via).Range(ctx, &pb.RangeRequest{Key: []byte(AllKeys), CountOnly: true})
	return kv.Revision(res.GetHeader().GetRevision()), err
}
