package gossip

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/wait"
)

// Timing holds the intervals and timeouts of gossip and of the packages above it. Package cluster sets the defaults.
type Timing struct {
	Probe       time.Duration // interval of gossip's failure detection; default 1 s
	Gossip      time.Duration // interval of gossip messages; default 200 ms
	PushPull    time.Duration // interval of the full state exchange with a random peer; default 10 s
	JoinMin     time.Duration // first pause between attempts to reach the join list; default 250 ms
	JoinMax     time.Duration // longest pause between them; default 15 s
	Formation   time.Duration // interval of formation's steps; default 100 ms
	Reconcile   time.Duration // interval of the reconciler's steps; default 500 ms
	Call        time.Duration // timeout of a call to another node; default 3 s
	Report      time.Duration // wait for the checks and the link tests of other nodes; default 1.5 s
	Stabilize   time.Duration // interval at which a leader looks whether a preferred one is fit; default 2 s
	LiveWithin  time.Duration // a server with Raft contact this recent is live; default 3 s
	WarnEvery   time.Duration // shortest interval between equal warnings; default 30 s
	LeaveWithin time.Duration // how long Close waits for gossip to announce the departure; default 300 ms
}

// Node describes a node, and how it reaches the others.
type Node struct {
	// ServerID is the node's Raft identity, a UUID. Name is the id that people use.
	ServerID, Name string
	Version        string
	// ClusterName is the gossip label, at most 255 bytes. Gossip refuses nodes with
	// another label.
	ClusterName string
	// Other nodes reach this one at RaftAddr, clients at HTTPAddr.
	RaftAddr, HTTPAddr string
	// EtcdURL is where this node serves etcd's API. It may be empty.
	EtcdURL string
	// GossipAddr is the address on which gossip listens, TCP and UDP; port 0 picks a free
	// port. GossipAdvertise, if set, is the address that other nodes use instead. Gossip
	// follows the address of a host name in it.
	GossipAddr, GossipAdvertise string
	// OwnAddress, if not nil, returns the address of this machine that leads to Join, or the zero value. It replaces
	// DebianOwnAddr as the address of the name in GossipAdvertise.
	OwnAddress func(context.Context) (netip.Addr, error)
	// GossipOnPort makes gossip travel through Port, with its TLS, and open no port. GossipAdvertise must then be
	// RaftAddr. All nodes of a cluster must agree on it.
	GossipOnPort bool
	// GossipKeys encrypt gossip; each has 16, 24 or 32 bytes. The first key encrypts, and
	// every key decrypts. Without keys gossip is plain text.
	GossipKeys [][]byte
	// Join lists other nodes by host, URL, or HOST:PORT of any port. The node tries them until it reaches them.
	Join   []string
	Timing Timing
	// Port carries the calls to and from other nodes.
	Port   *peer.Port
	Logger *slog.Logger
	// Lookup replaces DNS in tests.
	Lookup func(ctx context.Context, host string) ([]netip.Addr, error)
}

// Config configures New. Its functions are required. They must not block, because some run under memberlist's lock.
type Config struct {
	Node
	Warnings *logging.Limiter
	// Meta returns this node's metadata. Call Announce after it has changed.
	Meta func() Meta
	// WhyForeign returns why this node must not see another one, or "". It must not call gossip. Gossip asks again at
	// each use of a sighting, because the result can change when either node enters a cluster.
	WhyForeign func(Meta) string
	// Found is called for each message that changes a sighting.
	Found func()
	// Stored returns the gossip addresses of the members that this node's disk knows.
	Stored func() []string
	// Complete reports whether gossip sees all members. Until then, it tries the addresses more often.
	Complete func() bool
}

// Gossip owns the memberlist. It copies the peers from memberlist's events into its own table, because memberlist
// changes its nodes under a lock that callers can't take. Its methods are safe for concurrent use.
type Gossip struct {
	cfg  Config
	log  *slog.Logger
	warn *logging.Limiter
	own  ownName // used by runOwnName only, once gossip has started
	// tunnel is nil if gossip has a port of its own.
	tunnel *tunnel
	joins  joinResults

	dirty    chan struct{} // asks runUpdates to announce changed metadata
	lost     chan struct{} // wakes runJoin
	reported chan move     // for runMoves
	// secrets limits the warnings about nodes with another secret, which try again for ever.
	secrets logging.Limiter
	// withTokens is the set of the ids of clusters whose nodes have announced tokens. It has "" if any node has.
	withTokens sync.Map
	secureSeen atomic.Bool

	life   sync.Mutex // serializes the start and the end of a memberlist, and guards these:
	conf   *memberlist.Config
	events *events

	mu    sync.RWMutex
	ml    *memberlist.Memberlist // advertise replaces it
	addr  string                 // advertised
	peers map[string]Sighting    // the other nodes that are alive, by server id
	last  map[string]Sighting    // the newest sighting of every node that was seen, by server id
	since map[string]time.Time   // when gossip has last found or lost each node, by server id
	moves map[move]bool          // those that are being checked; true once confirmed
	seeds []string               // gossip addresses received from a leader since the start
	// fellows has the ids of the clusters that nodes with this node's bootstrap-expect have entered before it.
	fellows []string
}

// New returns gossip that sees no node and calls no function of cfg until Start or StartObserver.
func New(cfg Config) *Gossip {
	return &Gossip{
		cfg: cfg, log: cfg.Logger, warn: cfg.Warnings, secrets: logging.Limiter{Every: time.Hour},
		dirty: make(chan struct{}, 1), lost: make(chan struct{}, 1), reported: make(chan move, maxMoves),
		peers: map[string]Sighting{}, last: map[string]Sighting{}, moves: map[move]bool{},
		since: map[string]time.Time{},
	}
}

// Start opens the ports. The caller then calls Run, and Close at the end.
func (g *Gossip) Start(ctx context.Context) (err error) {
	// Check the size with the longest values that formation can set later.
	m := g.cfg.Meta()
	m.ClusterID, m.Promised, m.Expect, m.Token = strings.Repeat("-", 36), true, 1, ""
	if _, err := m.encode(); err != nil {
		return err
	}
	if g.conf, err = g.config(ctx); err != nil {
		return err
	}
	if g.tunnel != nil {
		g.tunnel.wg.Go(g.tunnel.accept)
	}
	if err = g.start(); err != nil {
		g.tunnel.close()
	}
	return err
}

// Run looks for the other nodes and keeps them informed, until ctx ends.
func (g *Gossip) Run(ctx context.Context) {
	var wg sync.WaitGroup
	for _, loop := range []func(context.Context){g.runJoin, g.runUpdates, g.runMoves, g.runOwnName} {
		wg.Go(func() { loop(ctx) })
	}
	wg.Wait()
}

// start opens the ports and creates a memberlist.
func (g *Gossip) start() error {
	conf, ev := *g.conf, &events{Gossip: g}
	conf.Events, conf.Conflict = ev, ev
	if g.tunnel == nil {
		if _, err := listenGossip(&conf, g.cfg.Port.Sign); err != nil {
			return fmt.Errorf("listen on gossip-addr %s: %w: free the port, or choose another gossip-addr",
				g.cfg.GossipAddr, err)
		}
	}
	ml, err := memberlist.Create(&conf)
	if err != nil {
		_ = conf.Transport.Shutdown() // err is the cause
		return fmt.Errorf("start gossip: %w", err)
	}
	g.events, g.conf.BindPort, g.conf.AdvertisePort = ev, conf.BindPort, conf.AdvertisePort
	addr := ml.LocalNode().Address()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ml, g.addr = ml, addr
	return nil
}

func (g *Gossip) list() *memberlist.Memberlist {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.ml
}

// Addr returns the advertised address.
func (g *Gossip) Addr() string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.addr
}

func (g *Gossip) config(ctx context.Context) (*memberlist.Config, error) {
	cfg, t := &g.cfg, &g.cfg.Timing
	conf := memberlist.DefaultLANConfig()
	conf.Name = cfg.ServerID
	conf.Label = cfg.ClusterName
	conf.ProbeInterval, conf.ProbeTimeout = t.Probe, min(t.Probe, time.Second)/2
	conf.GossipInterval, conf.PushPullInterval = t.Gossip, t.PushPull
	conf.TCPTimeout = t.Call
	conf.GossipToTheDeadTime = 30 * time.Second
	// Accept a node at a new address as soon as its old address is dead.
	conf.DeadNodeReclaimTime = time.Nanosecond
	conf.Delegate, conf.Events, conf.Alive, conf.Merge = g, g, g, g
	conf.Logger = log.New(&logBridge{g}, "", 0)

	host, port, err := splitAddr(cfg.GossipAddr)
	var ips []netip.Addr
	if err == nil {
		ips, err = g.lookup(ctx, host)
	}
	if err != nil {
		return nil, fmt.Errorf("gossip-addr: %w", err)
	}
	conf.BindAddr, conf.BindPort, conf.AdvertisePort = ips[0].String(), int(port), int(port)
	if cfg.GossipAdvertise != "" {
		if host, port, err = splitAddr(cfg.GossipAdvertise); err != nil {
			return nil, fmt.Errorf("gossip-advertise: %w", err)
		}
		// The node starts even if the name does not resolve yet, so that it responds to probes. runOwnName logs the error.
		g.own = ownName{host: host, bind: ips[0]}
		ctx, cancel := context.WithTimeout(ctx, t.Call)
		defer cancel()
		ips, _ = g.lookupOwn(ctx)
		g.own.choose(ips)
		conf.AdvertiseAddr, conf.AdvertisePort = g.own.ip.String(), cmp.Or(int(port), conf.AdvertisePort)
	}
	if len(cfg.GossipKeys) > 0 {
		if conf.Keyring, err = memberlist.NewKeyring(cfg.GossipKeys, cfg.GossipKeys[0]); err != nil {
			return nil, fmt.Errorf("gossip key: %w", err)
		}
	}
	if cfg.GossipOnPort {
		g.tunnel = openTunnel(cfg.Port.Streams(peer.Gossip))
		conf.Transport = g.tunnel
	}
	return conf, nil
}

// Close announces that this node leaves gossip, waits at most LeaveWithin for that, and shuts gossip down.
func (g *Gossip) Close() error {
	g.life.Lock()
	defer g.life.Unlock()
	defer g.tunnel.close()
	if g.events.retired.Load() {
		return nil // advertise could not start a new memberlist
	}
	if err := g.list().Leave(g.cfg.Timing.LeaveWithin); err != nil {
		g.log.Debug("gossip leave not confirmed", "error", err)
	}
	return g.Shutdown()
}

// Shutdown ends gossip without telling the other nodes.
func (g *Gossip) Shutdown() error { return g.list().Shutdown() }

// Announce asks runUpdates to send this node's changed metadata. It never blocks.
func (g *Gossip) Announce() { wait.Signal(g.dirty) }

func (g *Gossip) runUpdates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.dirty:
			// UpdateNode queues the message at once. Its timeout only limits how often the loop runs.
			if err := g.list().UpdateNode(5 * g.cfg.Timing.Gossip); err != nil {
				g.log.Debug("gossip update not confirmed", "error", err)
			}
		}
	}
}
