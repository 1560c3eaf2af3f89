package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/internal/base/seldom"
	"github.com/settkv/sett/peer"
)

// gossip owns the memberlist. It copies the peers from memberlist's events into its own
// table, because memberlist changes its nodes under a lock that callers can't take.
type gossip struct {
	c   *Cluster
	own ownName // used by runOwnName only, once gossip is open
	// tunnel is nil if gossip has a port of its own.
	tunnel *tunnel

	dirty    chan struct{} // asks runUpdates to announce changed metadata
	lost     chan struct{} // wakes runJoin
	found    chan struct{} // wakes runHasten
	reported chan move     // for runMoves
	// secrets limits the warnings about nodes with another secret, which try again for ever.
	secrets seldom.Limiter
	// withTokens is the set of the ids of clusters whose nodes have announced tokens.
	withTokens sync.Map

	life   sync.Mutex // serializes the start and the end of a memberlist, and guards these:
	conf   *memberlist.Config
	events *events

	mu    sync.RWMutex
	ml    *memberlist.Memberlist // advertise replaces it
	addr  string                 // advertised
	peers map[string]sighting    // the other nodes that are alive, by server id
	last  map[string]sighting    // the newest sighting of every node that was seen, by server id
	gone  map[string]time.Time   // when gossip lost each node that it does not see, by server id
	since map[string]time.Time   // since when gossip has seen each node without a break, by server id
	moves map[move]moveState
	seeds []string // gossip addresses received from a leader since the start
	// fellows has the ids of the clusters that nodes with this node's bootstrap-expect have entered before it.
	fellows []string
}

func openGossip(ctx context.Context, c *Cluster) (*gossip, error) {
	g := &gossip{
		c: c, dirty: make(chan struct{}, 1), lost: make(chan struct{}, 1), found: make(chan struct{}, 1), reported: make(chan move, maxMoves),
		peers: map[string]sighting{}, moves: map[move]moveState{}, secrets: seldom.Limiter{Every: time.Hour},
		last: map[string]sighting{}, gone: map[string]time.Time{}, since: map[string]time.Time{},
	}
	// Check the size with the longest values that formation can set later.
	m := g.localMeta()
	m.ClusterID, m.Promised, m.Expect, m.Token = strings.Repeat("-", 36), true, maxFounders, ""
	if _, err := m.encode(); err != nil {
		return nil, err
	}
	var err error
	if g.conf, err = g.config(ctx); err != nil {
		return nil, err
	}
	if g.tunnel != nil {
		g.tunnel.wg.Go(g.tunnel.accept)
	}
	if err = g.start(); err != nil {
		g.tunnel.close()
	}
	return g, err
}

// start opens the ports and creates a memberlist.
func (g *gossip) start() error {
	conf, ev := *g.conf, &events{gossip: g}
	conf.Events, conf.Conflict = ev, ev
	if g.tunnel == nil {
		if _, err := listenGossip(&conf, g.c.cfg.Port.Sign); err != nil {
			return fmt.Errorf("listen on gossip-addr %s: %w: free the port, or choose another gossip-addr", g.c.cfg.GossipAddr, err)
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

func (g *gossip) list() *memberlist.Memberlist {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.ml
}

// address returns the advertised address.
func (g *gossip) address() string {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.addr
}

// events passes the events of one memberlist to gossip until it is retired. Its timers still fire after its shutdown.
type events struct {
	*gossip
	retired atomic.Bool
}

// NotifyLeave implements memberlist.EventDelegate.
func (e *events) NotifyLeave(n *memberlist.Node) {
	if !e.retired.Load() {
		e.gossip.NotifyLeave(n)
	}
}

func (g *gossip) config(ctx context.Context) (*memberlist.Config, error) {
	cfg, t := &g.c.cfg, &g.c.cfg.Timing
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
		ips, _ = g.lookup(ctx, host)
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

// close announces that this node leaves gossip, waits at most d for that, and shuts gossip down.
func (g *gossip) close(d time.Duration) error {
	g.life.Lock()
	defer g.life.Unlock()
	defer g.tunnel.close()
	if g.events.retired.Load() {
		return nil // advertise could not start a new memberlist
	}
	if err := g.list().Leave(d); err != nil {
		g.c.log.Debug("gossip leave not confirmed", "error", err)
	}
	return g.list().Shutdown()
}

func (g *gossip) localMeta() meta {
	cfg, d := &g.c.cfg, g.c.state.load()
	m := meta{
		Name: cfg.Name, ClusterID: d.ClusterID, RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr, EtcdURL: cfg.EtcdURL, Version: cfg.Version,
		Expect: cfg.BootstrapExpect, Nonvoter: cfg.Nonvoter, Promised: d.Promise != nil, Removed: d.Removed,
		Started: d.Started, Waits: d.ClusterID == "" && len(cfg.Join) == 0 && cfg.BootstrapExpect == 0, Tokens: g.c.tokens.Load(),
		Takeover: g.c.takingOver(), Lone: d.Lone && !d.Restored, Origin: g.c.ownOrigin().encode(),
	}
	if d.ClusterID == "" {
		m.Token = cfg.founderToken()
	}
	m.Secure = cfg.Secure
	return m
}

// AnnounceTokens tells other nodes that requests need a token. A new node sees the members before it has their state.
func (c *Cluster) AnnounceTokens() {
	if !c.tokens.Swap(true) {
		c.gossip.announce()
	}
}

// TokensAnnounced reports whether this node has seen another one that has called AnnounceTokens. Nodes of
// clusters that are certainly not its own don't count.
func (c *Cluster) TokensAnnounced() bool {
	if !c.tokensSeen.Load() {
		return false
	}
	own := c.ClusterID()
	if own == "" {
		return !c.ignoresClusters(c.joinList())
	}
	_, announced := c.gossip.withTokens.Load(own)
	return announced
}

// announce asks runUpdates to send this node's changed metadata. It never blocks.
func (g *gossip) announce() { signal(g.dirty) }

func (g *gossip) runUpdates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.dirty:
			// UpdateNode queues the message at once. Its timeout only limits how often the loop runs.
			if err := g.list().UpdateNode(5 * g.c.cfg.Timing.Gossip); err != nil {
				g.c.log.Debug("gossip update not confirmed", "error", err)
			}
		}
	}
}

// peer returns the peer with a server id, if gossip sees it alive.
func (g *gossip) peer(serverID string) (sighting, bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	p, ok := g.peers[serverID]
	if !ok || g.foreign(p.meta) {
		return sighting{}, false
	}
	return p, true
}

// absence returns the time since gossip lost a server. It returns 0 if gossip sees the server, or has never seen it.
func (g *gossip) absence(serverID string) time.Duration {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if at, ok := g.gone[serverID]; ok {
		return time.Since(at)
	}
	return 0
}

// presence returns for how long gossip has seen a server while this node was in its cluster. It returns 0 if gossip does not see it.
func (g *gossip) presence(serverID string) time.Duration {
	g.mu.RLock()
	defer g.mu.RUnlock()
	if _, seen := g.peers[serverID]; !seen {
		return 0
	}
	return min(time.Since(g.since[serverID]), time.Since(g.since[g.c.cfg.ServerID]))
}

// noteCluster records that this node has just formed or joined a cluster.
func (g *gossip) noteCluster() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.since[g.c.cfg.ServerID] = time.Now()
}

// alive returns the other nodes that gossip sees alive, ordered by server id.
func (g *gossip) alive() []sighting {
	g.mu.RLock()
	defer g.mu.RUnlock()
	out := make([]sighting, 0, len(g.peers))
	for _, p := range g.peers {
		if !g.foreign(p.meta) {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b sighting) int { return strings.Compare(a.ServerID, b.ServerID) })
	return out
}

// everSeen returns the newest sighting of every node that gossip has seen since the start.
func (g *gossip) everSeen() []sighting {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.Collect(maps.Values(g.last))
}

// sawForming reports whether a candidate of this node's own formation has entered a cluster.
func (g *gossip) sawForming(clusterID string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.Contains(g.fellows, clusterID)
}

// secretErrors has memberlist's errors between nodes with different secrets. They have no types.
var secretErrors = map[string]error{
	"remote state is encrypted and encryption is not configured": peer.ErrEncrypted,
	"encryption is configured but remote state is not encrypted": peer.ErrPlain,
	"no installed keys could decrypt the message":                peer.ErrOtherSecret,
}

// secretError returns the value of secretErrors that a message means, or nil.
func secretError(msg string) error {
	for text, why := range secretErrors {
		if strings.Contains(msg, text) || strings.Contains(msg, why.Error()) {
			return why
		}
	}
	return nil
}

// warnOfSecret reports whether a message about the node at addr means that its secret is another one, and logs that
// once an hour for each host.
func (g *gossip) warnOfSecret(msg, addr string) bool {
	why := secretError(msg)
	if why == nil {
		return false
	}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		host = addr
	}
	if g.secrets.Allow(host + why.Error()) {
		g.c.log.Warn("no gossip with a node: "+why.Error(), "addr", addr)
	}
	return true
}

// vet decodes a node's metadata. It returns the reason to refuse the node, or "" if
// the node is acceptable.
//
// Invariant (one formation): a node of another cluster is refused, also if a member of
// this cluster relayed its address. Otherwise two clusters could merge.
func (g *gossip) vet(n *memberlist.Node) (meta, string) {
	m, err := decodeMeta(n.Meta)
	if err != nil {
		return m, err.Error()
	}
	if own := g.c.ClusterID(); differ(own, m.ClusterID) {
		g.c.noteRival(m)
		return m, "it belongs to cluster " + m.ClusterID + ", this node to " + own
	}
	if g.c.keepsApart(m) {
		g.c.noteApart(m)
		return m, "its data comes from another cluster or restore"
	}
	if g.foreign(m) {
		return m, otherToken
	}
	return m, ""
}

// foreign reports whether a node has another cluster, token or origin than this one. The result can
// change from false to true when either node joins a cluster.
func (g *gossip) foreign(m meta) bool {
	if g.c.keepsApart(m) {
		return true
	}
	own := g.c.ClusterID()
	return differ(own, m.ClusterID) || differ(boundToken(own, g.c.cfg.founderToken()), boundToken(m.ClusterID, m.Token))
}

// NotifyAlive implements memberlist.AliveDelegate. It runs under memberlist's lock.
func (g *gossip) NotifyAlive(n *memberlist.Node) error {
	if n.Name == g.c.cfg.ServerID {
		return nil
	}
	if _, why := g.vet(n); why != "" {
		if g.c.warn.Allow("rejected " + n.Name) {
			g.c.log.Warn("gossip refused a node", "server", n.Name, "addr", n.Address(), "why", why)
		}
		g.mu.Lock()
		delete(g.peers, n.Name) // the node may have been acceptable before
		g.mu.Unlock()
		return errors.New("refused: " + why)
	}
	return nil
}

// NotifyMerge implements memberlist.MergeDelegate. It refuses a merge if every node on the
// other side must be refused. If only some must be, NotifyAlive refuses them one by one.
func (g *gossip) NotifyMerge(nodes []*memberlist.Node) error {
	var why string
	for _, n := range nodes {
		if _, why = g.vet(n); why == "" {
			return nil
		}
	}
	if why == "" {
		return nil
	}
	if g.c.warn.Allow("merge") {
		g.c.log.Warn("merge with another cluster refused: check join and cluster-name", "why", why)
	}
	return errors.New("merge refused: " + why)
}

// NotifyJoin implements memberlist.EventDelegate.
func (g *gossip) NotifyJoin(n *memberlist.Node) { g.notice(n, "gossip sees a node") }

// NotifyUpdate implements memberlist.EventDelegate.
func (g *gossip) NotifyUpdate(n *memberlist.Node) { g.notice(n, "") }

func (g *gossip) notice(n *memberlist.Node, msg string) {
	if n.Name == g.c.cfg.ServerID {
		return
	}
	m, why := g.vet(n)
	if why != "" {
		return // the node joined another cluster after NotifyAlive
	}
	if m.Secure {
		g.c.secureSeen.Store(true)
	}
	if m.Tokens {
		g.withTokens.Store(m.ClusterID, true)
		g.c.tokensSeen.Store(true)
	}
	p := sighting{meta: m, ServerID: n.Name, GossipAddr: n.Address()}
	g.mu.Lock()
	delete(g.gone, p.ServerID)
	if _, seen := g.peers[p.ServerID]; !seen {
		g.since[p.ServerID] = time.Now()
	}
	was := g.last[p.ServerID].GossipAddr
	entered := was != "" && g.last[p.ServerID].ClusterID == "" && p.ClusterID != ""
	if entered && p.Expect == g.c.cfg.BootstrapExpect && p.Expect > 1 && !slices.Contains(g.fellows, p.ClusterID) {
		g.fellows = append(g.fellows, p.ClusterID)
	}
	g.peers[p.ServerID], g.last[p.ServerID] = p, p
	g.mu.Unlock()
	g.c.cfg.Port.Moved(p.ServerID, p.RaftAddr)
	signal(g.found)
	if msg != "" {
		g.redirect(p, was)
		g.c.log.Info(msg, "node", p.Name, "server", p.ServerID, "addr", p.GossipAddr)
	}
	signal(g.c.poke)
}

// NotifyLeave implements memberlist.EventDelegate. It changes only the table of peers.
//
// Invariant (gossip informs): gossip never removes a server from the configuration.
func (g *gossip) NotifyLeave(n *memberlist.Node) {
	g.mu.Lock()
	p, ok := g.peers[n.Name]
	if ok {
		g.gone[n.Name] = time.Now()
	}
	delete(g.peers, n.Name)
	maps.DeleteFunc(g.moves, func(m move, _ moveState) bool { return m.server == n.Name })
	g.mu.Unlock()
	if ok {
		signal(g.lost)
		g.c.log.Info("gossip lost a node", "node", p.Name, "server", p.ServerID, "addr", p.GossipAddr)
	}
}

// NodeMeta implements memberlist.Delegate.
func (g *gossip) NodeMeta(int) []byte {
	b, err := g.localMeta().encode()
	if err != nil {
		// Unreachable, because openGossip checked the size.
		g.c.log.Error("can't encode gossip metadata", "error", err)
	}
	return b
}

// NotifyMsg implements memberlist.Delegate. Sett sends no user messages.
func (g *gossip) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (g *gossip) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (g *gossip) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (g *gossip) MergeRemoteState([]byte, bool) {}

// logBridge turns memberlist's lines into log records. It logs memberlist's errors as
// warnings, because memberlist recovers by itself, and limits the rate of equal warnings.
type logBridge struct{ g *gossip }

// Write implements io.Writer.
func (b *logBridge) Write(p []byte) (int, error) {
	line := strings.TrimSpace(string(p))
	level, rest, ok := strings.Cut(line, "] ")
	if !ok {
		rest = line
	}
	rest = strings.TrimPrefix(rest, "memberlist: ")
	switch {
	// Two kinds of message need no warning. NotifyConflict handles a conflicting address. And after every restart, a
	// node refutes the state that the others remember from its last run.
	case (level == "[ERR" || level == "[WARN") && !strings.HasPrefix(rest, "Conflicting address") && !strings.HasPrefix(rest, "Refuting an alive"):
		_, from, _ := strings.Cut(rest, " from=")
		// A connection that one side has just closed is not worth a warning.
		if !strings.Contains(rest, "use of closed network connection") && !b.g.warnOfSecret(rest, from) && b.g.c.warn.Allow(kindOf(rest)) {
			b.g.c.log.Warn("gossip: " + rest)
		}
	default:
		b.g.c.log.Debug("gossip: " + rest)
	}
	return len(p), nil
}

// kindOf derives a kind from a log line: it drops the digits and keeps the first 60 bytes.
func kindOf(line string) string {
	line = strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, line)
	return line[:min(len(line), 60)]
}
