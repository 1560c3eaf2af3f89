package etcdapi

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// acceptPause is the time after a failed Accept. Such a failure passes, as when the process is out of file descriptors.
const acceptPause = 100 * time.Millisecond

// Store describes the cluster and this node.
type Store interface {
	gate.Store
	// MemberNumber returns the id by which this API knows a server. It is 0 only for "".
	MemberNumber(serverID string) uint64
	MemberRecord(serverID string) roster.MemberRecord
}

// Config configures a Server.
type Config struct {
	Store Store
	Gate  *gate.Gate
	// Native serves the paths that are not etcd's: Sett's own API, /livez, /readyz and /metrics.
	Native http.Handler
	// ServerID is this node's id in the Raft configuration.
	ServerID string
	// ClusterID and Term are called for each response.
	ClusterID, Term func() uint64
	// Nonvoter reports whether this node is a read replica.
	Nonvoter func() bool
	// SecurePeers gives the scheme https to the peer URL of a member for which no operator has given one.
	SecurePeers bool
	// FullServers returns the ids of the servers whose disks are full.
	FullServers func(ctx context.Context) []string
	Options     Options
	// StoredBytes returns the size that Limits.QuotaBytes bounds. It is called for each write.
	StoredBytes func() int64
	// Floor returns the oldest revision that is not compacted for etcd's clients.
	Floor func() kv.Revision
	// Trim removes the compacted history from this node.
	Trim func(ctx context.Context) (removed int, err error)
	// ProgressInterval is the interval of the progress marks of a watch that requests them.
	ProgressInterval time.Duration
	// TLS is nil for plain text. With CertLogin, the common name of a verified client certificate stands for the token of that name.
	TLS       *tls.Config
	CertLogin bool
	// CORSOrigins are the origins whose pages may use the JSON gateway.
	CORSOrigins []string
	Metrics     *prometheus.Registry
	Logger      *slog.Logger
	// Shown is what Options.OpenMetrics serves.
	Shown prometheus.Gatherer
}

// Server serves etcd's API. It is safe for concurrent use.
type Server struct {
	cfg      Config
	gate     *gate.Gate
	site     *gate.Site
	answered atomic.Uint64 // the newest revision in any response; a follower may not have applied it yet
	uptime   atomic.Pointer[uptime]
	latency  *prometheus.HistogramVec
	counts   counts

	followers atomic.Int64 // counts the gRPC streams that send changes

	alarmBytes atomic.Int64       // the size of the data when the quota last rejected a put, or 0 without that alarm
	sockets    sync.RWMutex       // locked for reading while a WebSocket is served, so that Shutdown can wait for it
	learners   sync.Mutex         // held from the count of the learners until one is added
	methods    map[string]*method // by their paths in gRPC

	grpc                 *grpc.Server
	http                 *http.Server
	grpcConns, httpConns chan *conn
	paths, pages         map[string]*method // the gateway's methods below /v3/, and the paths that support GET
	closing              context.Context    // ends when Shutdown is called
	close                context.CancelFunc
}

// New creates a server and opens nothing. It registers its metrics with cfg.Metrics. The caller must call Shutdown.
func New(cfg Config) *Server {
	s := &Server{
		cfg: cfg, gate: cfg.Gate, paths: map[string]*method{}, methods: map[string]*method{},
		site: &gate.Site{CORSOrigins: cfg.CORSOrigins},
	}
	s.latency = prometheus.NewHistogramVec(prometheus.HistogramOpts{
		Name:    "sett_etcd_request_seconds",
		Help:    "Time from the start of a request or stream of etcd's API to its end, in seconds, by method and gRPC code.",
		Buckets: []float64{.0002, .0005, .001, .002, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30},
	}, []string{"method", "code"})
	cfg.Metrics.MustRegister(s.latency)
	s.closing, s.close = context.WithCancel(context.Background())
	s.grpcConns, s.httpConns = make(chan *conn), make(chan *conn)
	s.grpc, s.http, s.pages = s.newGRPC(), s.newGateway(), s.newPages()
	s.uptime.Store(newUptime())
	s.register(registrar{s})
	s.registerMetrics()
	return s
}

// Serve accepts connections on l until Shutdown is called, and then returns nil. It closes l.
func (s *Server) Serve(l net.Listener) error {
	limited := &listener.Listener{
		Listener: l, Pool: s.gate.Conns, TLS: listener.WithProtocols(s.cfg.TLS, "h2", "http/1.1"), RejectTLS: listener.WithProtocols(s.cfg.TLS, "http/1.1", "h2"),
		Reject: writeRejection, Stopping: func() bool { return s.gate.Stopping() != nil },
	}
	defer limited.Wait()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer s.close()
	wg.Go(func() { <-s.closing.Done(); _ = l.Close() })
	wg.Go(func() { _ = s.grpc.Serve(queue{s, s.grpcConns}) }) // a queue fails only when it is closed
	wg.Go(func() { _ = s.http.Serve(queue{s, s.httpConns}) })
	wg.Go(s.followMembership)
	for {
		c, err := limited.Accept()
		switch accepted, ok := c.(*listener.Conn); {
		case ok:
			wg.Go(func() { s.split(accepted) })
		case s.closing.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default:
			wait.For(s.closing, acceptPause)
		}
	}
}

// Shutdown stops accepting connections, and waits for the calls in flight until ctx ends. Then it closes the connections
// that are left. The gate must be draining, which ends the streams.
func (s *Server) Shutdown(ctx context.Context) {
	s.close()
	defer context.AfterFunc(ctx, s.grpc.Stop)()
	var wg sync.WaitGroup
	wg.Go(s.grpc.GracefulStop)
	if s.http.Shutdown(ctx) != nil {
		_ = s.http.Close() // its only error is that of the queue, which has none
	}
	wg.Wait()
	s.sockets.Lock()
	defer s.sockets.Unlock()
}

// newest returns the newest revision that this node has applied or acknowledged. A follower acknowledges a write before
// it has applied it.
func (s *Server) newest() kv.Revision {
	return max(s.cfg.Store.Revision(), kv.Revision(s.answered.Load()))
}

// header returns the header of a response that is valid at rev. With 0 it has the newest revision.
func (s *Server) header(rev kv.Revision) *pb.ResponseHeader {
	if rev == 0 {
		rev = s.newest()
	}
	for old := s.answered.Load(); old < uint64(rev) && !s.answered.CompareAndSwap(old, uint64(rev)); {
		old = s.answered.Load()
	}
	return &pb.ResponseHeader{ClusterId: s.cfg.ClusterID(), MemberId: s.memberID(s.cfg.ServerID), Revision: int64(rev), RaftTerm: s.cfg.Term()}
}
