package gate

import (
	"cmp"
	"context"
	"log/slog"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/httpapi/listener"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

const (
	// DefaultTimeout bounds the admission of a call, and is the default for its operation.
	DefaultTimeout = 10 * time.Second
	// waitingBytes is the memory of a waiting call, for example one that waits for a leader: its goroutine, its
	// connection's buffers and its headers. It was measured with 20 000 HTTP requests.
	waitingBytes = 14 << 10
	// reservedCalls is how many calls of Reserved operations are admitted beyond the limit.
	reservedCalls = 64
	// defaultWatches is how many watches fit on a node whose memory is unknown.
	defaultWatches = 16384
)

// Config configures a Gate. Store, Standby and Login are required.
type Config struct {
	Store   Store
	Standby Standby
	// Login returns the session for the bearer of a token, which may be empty.
	Login func(ctx context.Context, token string) (*replica.Session, error)
	// LoginByName returns the session for the token with a name. It is required if a front end sets Request.Certificate.
	LoginByName func(ctx context.Context, name string) (*replica.Session, error)
	Limits      Limits
	Reach       Reach
	// TrustedProxies are the networks whose word about a client's address counts.
	TrustedProxies []netip.Prefix
	// MaxInflightBytes bounds the number of calls in flight, and the default Budget. Default 64 MiB.
	MaxInflightBytes int64
	Budget           *budget.Budget
	// MemoryBytes is the memory of the node, or 0 if it is unknown. The limits of streams and watches grow with it.
	MemoryBytes int64
	// MaxWatches bounds the open watches. By default MemoryBytes decides, or they are 16384 without it.
	MaxWatches int
	// Conns configures the pool of connections. The gate sets Connect, Logger and MemoryBytes.
	Conns listener.Config
	// Audit, if not nil, gets the audit records. With HashAuditKeys they have the SHA-256 of each key instead of the key.
	Audit         *slog.Logger
	HashAuditKeys bool
	// Logger, if not nil, gets a warning about calls that take longer than SlowRequest, unless that is 0.
	Logger      *slog.Logger
	SlowRequest time.Duration
	// Tracer, if not nil, gets all calls other than probes.
	Tracer Tracer
	// Scratch is the place for the temporary files of EtcdSnapshot, which needs it.
	Scratch etcdfile.Disk
	// Tops asks all nodes for their OwnTop. Session.Top needs it.
	Tops   AskTop
	Faults Faults
}

// Gate admits the calls of all front ends of a node. It is safe for concurrent use.
type Gate struct {
	cfg Config
	// Budget is the node's memory. Calls counts the calls in flight other than watches, and Watches counts those.
	Budget         *budget.Budget
	Calls, Watches *budget.Account
	// Conns limits the connections of all listeners. Its Waits bounds the memory of those and of all waiting calls.
	Conns *listener.Pool
	// Draining ends when Drain is called.
	Draining context.Context
	// Drain ends all streams, watches, bulk loads, restores and paged deletes, because the node is shutting down.
	Drain context.CancelFunc

	logins  chan struct{} // has an element for each beforeLogin
	clients clients
	waits   waits
	stalls  stallList
	slow    logging.Limiter // an overloaded node has thousands of slow calls a second
	ration  bucket          // of audit records that no other limit bounds
	omitted atomic.Int64    // records beyond the ration since the last one within it

	activity      activity
	top           TopRecorder
	etcdSnapshots chan struct{} // has an element for each
}

// New returns a gate. It starts no goroutine.
func New(cfg Config) *Gate {
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	inflight := cmp.Or(cfg.MaxInflightBytes, 64<<20)
	watches := cmp.Or(int64(cfg.MaxWatches), cfg.MemoryBytes/WatchBytes, defaultWatches)
	g := &Gate{
		cfg: cfg, Budget: cmp.Or(cfg.Budget, budget.New(inflight)),
		Calls: budget.NewSlots(max(1, inflight/waitingBytes)), Watches: budget.NewAccount(watches),
		clients: clients{limits: cfg.Limits, all: map[string]*client{}}, slow: logging.Limiter{Every: time.Second}, ration: newBucket(rationedRecords),
	}
	g.activity.since = time.Now()
	cfg.Conns.Connect, cfg.Conns.Logger, cfg.Conns.MemoryBytes = g.connect, cfg.Logger, cfg.MemoryBytes
	g.Conns = listener.NewPool(cfg.Conns)
	g.waits.account, g.waits.byToken = &g.Conns.Waits, map[string]int64{}
	g.logins = make(chan struct{}, max(1, g.Calls.Capacity()/4))
	g.Draining, g.Drain = context.WithCancel(context.Background())
	g.etcdSnapshots = make(chan struct{}, maxEtcdSnapshots)
	g.stalls.need = g.need
	return g
}

// Store returns the store behind the gate.
func (g *Gate) Store() Store { return g.cfg.Store }

// Shares returns the shares of the node's memory. They are 0 if that is unknown.
func (g *Gate) Shares() budget.Shares { return budget.SharesOf(g.cfg.MemoryBytes) }

// MaxResponseBytes returns how much memory one response may take: 3/8 of the node's, less the use of
// Waits. The budget admits one of any size, so whatever builds a response of many items needs this limit.
func (g *Gate) MaxResponseBytes() int64 {
	const most = 2 << 30 // a gRPC message has less
	all := g.cfg.MemoryBytes
	return min(most, cmp.Or(max(all/24, all/8*3-g.Conns.Waits.Used()), most))
}

// MaxStreams returns the limit of streams for an HTTP/2 server. It is more than all calls and streams of the node, so
// that only the allowance of a connection binds.
func (g *Gate) MaxStreams() int {
	waiting := max(defaultWatches, int64(g.cfg.MaxWatches), g.cfg.MemoryBytes/callBytes)
	return int(min(2*(g.Calls.Capacity()+waiting), 1<<28))
}

// Stopping returns the error that ends long calls once Drain was called, and nil until then.
func (g *Gate) Stopping() error {
	if g.Draining.Err() == nil {
		return nil
	}
	return kv.Errorf(kv.CodeNotReady, "this node is shutting down; retry on another node")
}
