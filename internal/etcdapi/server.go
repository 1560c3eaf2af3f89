package etcdapi

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/settkv/sett/internal/gate"
	"github.com/settkv/sett/kv"
)

// Store describes the cluster and this node.
type Store interface {
	gate.Store
	Cluster(ctx context.Context) kv.ClusterInfo
	Leader() (l kv.LeaderInfo, ok bool)
	Live() error
	Ready() []kv.Check
	// Revision returns the newest revision that this node has applied.
	Revision() kv.Revision
}

// Config configures a Server.
type Config struct {
	Store Store
	Gate  *gate.Gate
	// ServerID is this node's id in the Raft configuration.
	ServerID string
	// ClusterID and Term are called for each response.
	ClusterID func() string
	Term      func() uint64
	// ProgressInterval is the interval of the progress marks of a watch that requests them.
	ProgressInterval time.Duration
	// TLS is nil for plain text.
	TLS     *tls.Config
	Metrics *prometheus.Registry
	Logger  *slog.Logger
}

// Server serves etcd's API. It is safe for concurrent use.
type Server struct {
	cfg      Config
	gate     *gate.Gate
	memberID uint64
	grpc     *grpc.Server
	paths    map[string]*method // of the JSON gateway
	// answered is the newest revision in any response. A follower may not have applied it yet.
	answered atomic.Uint64
}

// New creates a server and opens nothing.
func New(cfg Config) *Server {
	s := &Server{cfg: cfg, gate: cfg.Gate, memberID: numberOf(cfg.ServerID), paths: map[string]*method{}}
	s.grpc = grpc.NewServer(grpc.MaxRecvMsgSize(32<<20), grpc.WaitForHandlers(true))
	s.register(registrar{s})
	return s
}

// Serve accepts connections on l until Shutdown is called. It closes l.
func (s *Server) Serve(l net.Listener) error { return s.grpc.Serve(l) }

// Shutdown stops accepting connections, and waits for the calls in flight until ctx ends. Then it closes the connections
// that are left. The gate must be draining.
func (s *Server) Shutdown(ctx context.Context) {
	defer context.AfterFunc(ctx, s.grpc.Stop)()
	s.grpc.GracefulStop()
}
