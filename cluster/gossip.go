package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/internal/seldom"
	"github.com/settkv/sett/internal/sleep"
	"github.com/settkv/sett/peer"
)

// gossip owns the memberlist. It copies the peers from memberlist's events into its own
// table, because memberlist changes its nodes under a lock that callers can't take.
type gossip struct {
	c    *Cluster
	ml   *memberlist.Memberlist
	addr string // advertised
	// dirty asks runUpdates to announce changed metadata.
	dirty chan struct{}
	// secrets limits the warnings about nodes with another secret, which try again for ever.
	secrets seldom.Limiter

	mu    sync.RWMutex
	peers map[string]sighting // the other nodes that are alive, by server id
	seeds []string            // gossip addresses received from a leader since the start
}

func openGossip(ctx context.Context, c *Cluster) (*gossip, error) {
	g := &gossip{c: c, dirty: make(chan struct{}, 1), peers: map[string]sighting{}, secrets: seldom.Limiter{Every: time.Hour}}
	// Check the size with the longest values that formation can set later.
	m := g.localMeta()
	m.ClusterID, m.Promised, m.Expect = strings.Repeat("-", 36), true, maxFounders
	if _, err := m.encode(); err != nil {
		return nil, err
	}
	conf, err := g.config(ctx)
	if err != nil {
		return nil, err
	}
	t, err := listenGossip(conf)
	if err != nil {
		return nil, fmt.Errorf("listen on gossip-addr %s: %w: free the port, or choose another gossip-addr", c.cfg.GossipAddr, err)
	}
	if g.ml, err = memberlist.Create(conf); err != nil {
		_ = t.Shutdown() // err is the cause
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g.addr = g.ml.LocalNode().Address()
	return g, nil
}

func (g *gossip) config(ctx context.Context) (*memberlist.Config, error) {
	cfg, t := &g.c.cfg, &g.c.cfg.Timing
	conf := memberlist.DefaultLANConfig()
	conf.Name = cfg.ServerID
	conf.Label = cfg.ClusterName
	conf.ProbeInterval, conf.ProbeTimeout = t.Probe, t.Probe/2
	conf.GossipInterval, conf.PushPullInterval = t.Gossip, t.PushPull
	conf.TCPTimeout = t.Call
	conf.GossipToTheDeadTime = 30 * time.Second
	// Accept a node at a new address as soon as its old address is dead.
	conf.DeadNodeReclaimTime = time.Nanosecond
	conf.Delegate, conf.Events, conf.Alive, conf.Merge = g, g, g, g
	conf.Logger = log.New(&logBridge{g}, "", 0)

	ip, port, err := resolveAddr(ctx, cfg.GossipAddr)
	if err != nil {
		return nil, fmt.Errorf("gossip-addr: %w", err)
	}
	conf.BindAddr, conf.BindPort, conf.AdvertisePort = ip, port, port
	if cfg.GossipAdvertise != "" {
		if conf.AdvertiseAddr, port, err = resolveAddr(ctx, cfg.GossipAdvertise); err != nil {
			return nil, fmt.Errorf("gossip-advertise: %w", err)
		}
		conf.AdvertisePort = cmp.Or(port, conf.AdvertisePort)
	}
	if len(cfg.GossipKeys) > 0 {
		if conf.Keyring, err = memberlist.NewKeyring(cfg.GossipKeys, cfg.GossipKeys[0]); err != nil {
			return nil, fmt.Errorf("gossip key: %w", err)
		}
	}
	return conf, nil
}

func resolveAddr(ctx context.Context, addr string) (ip string, port int, err error) {
	host, p, err := net.SplitHostPort(addr)
	if err != nil {
		return "", 0, err
	}
	n, err := strconv.ParseUint(p, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("%q is not a port", p)
	}
	ip, err = resolveIP(ctx, host)
	return ip, int(n), err
}

// resolveIP resolves a host name to one IP address, because memberlist accepts no names.
// It prefers IPv4.
func resolveIP(ctx context.Context, host string) (string, error) {
	if host == "" {
		return "0.0.0.0", nil
	}
	if net.ParseIP(host) != nil {
		return host, nil
	}
	addrs, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	if err != nil {
		return "", err
	}
	if len(addrs) == 0 {
		return "", fmt.Errorf("%s has no address", host)
	}
	for _, a := range addrs {
		if a.IP.To4() != nil {
			return a.IP.String(), nil
		}
	}
	return addrs[0].IP.String(), nil
}

// close announces that this node leaves gossip, waits at most d for that, and shuts gossip down.
func (g *gossip) close(d time.Duration) error {
	if err := g.ml.Leave(d); err != nil {
		g.c.log.Debug("gossip leave not confirmed", "error", err)
	}
	return g.ml.Shutdown()
}

// localMeta returns this node's own metadata.
func (g *gossip) localMeta() meta {
	cfg, d := &g.c.cfg, g.c.state.load()
	return meta{
		Name: cfg.Name, ClusterID: d.ClusterID, RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr, Version: cfg.Version,
		Expect: cfg.BootstrapExpect, Nonvoter: cfg.Nonvoter, Promised: d.Promise != nil, Removed: d.Removed,
		Started: d.Started, Waits: d.ClusterID == "" && len(cfg.Join) == 0 && cfg.BootstrapExpect == 0, Tokens: g.c.tokens.Load(),
	}
}

// AnnounceTokens tells other nodes that requests need a token. A new node sees the members before it has their state.
func (c *Cluster) AnnounceTokens() {
	if !c.tokens.Swap(true) {
		c.gossip.announce()
	}
}

// TokensAnnounced reports whether this node has seen another one that has called AnnounceTokens.
func (c *Cluster) TokensAnnounced() bool { return c.tokensSeen.Load() }

// announce asks runUpdates to send this node's changed metadata. It never blocks.
func (g *gossip) announce() { signal(g.dirty) }

func (g *gossip) runUpdates(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-g.dirty:
			// UpdateNode queues the message at once. Its timeout only limits how often the loop runs.
			if err := g.ml.UpdateNode(5 * g.c.cfg.Timing.Gossip); err != nil {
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

// addSeeds adds gossip addresses that runJoin tries.
func (g *gossip) addSeeds(addrs []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, a := range addrs {
		if a != "" && len(g.seeds) < maxSeeds && !slices.Contains(g.seeds, a) {
			g.seeds = append(g.seeds, a)
		}
	}
}

// missing returns the known gossip addresses at which gossip sees no node.
func (g *gossip) missing() []string {
	all := slices.Concat(g.c.cfg.Join, g.c.state.load().Seeds)
	if g.c.ClusterID() != "" {
		for _, r := range g.c.cfg.Directory.Records() {
			if !r.Removed && r.ServerID != g.c.cfg.ServerID && r.GossipAddr != "" {
				all = append(all, r.GossipAddr)
			}
		}
	}
	g.mu.RLock()
	defer g.mu.RUnlock()
	all = append(all, g.seeds...)
	seen := map[string]bool{"": true, g.addr: true, g.c.cfg.GossipAddr: true, g.c.cfg.GossipAdvertise: true}
	for _, p := range g.peers {
		seen[p.GossipAddr] = true
	}
	var out []string
	for _, a := range all {
		if !seen[a] {
			seen[a] = true
			out = append(out, a)
		}
	}
	return out
}

// runJoin keeps trying the addresses at which gossip sees no node. So a node that starts
// before the others finds them later, and gossip recovers after a network partition.
func (g *gossip) runJoin(ctx context.Context) {
	t := &g.c.cfg.Timing
	next := t.JoinMin // the next pause
	aloneMax := max(t.JoinMax/4, t.JoinMin)
	for {
		reached := false
		for _, addr := range g.missing() {
			if ctx.Err() != nil {
				return
			}
			if _, err := g.ml.Join([]string{addr}); err == nil {
				reached = true
			} else if !g.warnOfSecret(err.Error(), addr) && next >= aloneMax && g.c.warn.Allow("join "+addr) {
				// The first failures are normal when servers start at the same time, so they are not logged.
				g.c.log.Warn("can't reach gossip address; retrying", "addr", addr, "error", rootCause(err))
			}
		}
		if next = min(next*2, t.JoinMax); reached {
			next = t.JoinMax
		}
		if g.alone() {
			next = min(next, aloneMax)
		}
		if !sleep.For(ctx, jitter(next)) {
			return
		}
	}
}

// secretErrors has memberlist's errors between nodes with different secrets. They have no types.
var secretErrors = map[string]error{
	"remote state is encrypted and encryption is not configured": peer.ErrEncrypted,
	"encryption is configured but remote state is not encrypted": peer.ErrPlain,
	"no installed keys could decrypt the message":                peer.ErrOtherSecret,
}

// warnOfSecret reports whether a message of memberlist about the node at addr means that its secret is another one, and
// logs that once an hour for each host.
func (g *gossip) warnOfSecret(msg, addr string) bool {
	for text, why := range secretErrors {
		if !strings.Contains(msg, text) {
			continue
		}
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			host = addr
		}
		if g.secrets.Allow(host + text) {
			g.c.log.Warn("no gossip with a node: "+why.Error(), "addr", addr)
		}
		return true
	}
	return false
}

func (g *gossip) alone() bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return len(g.peers) == 0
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
	if g.foreign(m) {
		return m, "it belongs to cluster " + m.ClusterID + ", this node to " + g.c.ClusterID()
	}
	return m, ""
}

// foreign reports whether a node belongs to another cluster than this one. The result can
// change from false to true when either node joins a cluster.
func (g *gossip) foreign(m meta) bool {
	own := g.c.ClusterID()
	return own != "" && m.ClusterID != "" && m.ClusterID != own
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
	if m.Tokens {
		g.c.tokensSeen.Store(true)
	}
	p := sighting{meta: m, ServerID: n.Name, GossipAddr: n.Address()}
	g.mu.Lock()
	g.peers[p.ServerID] = p
	g.mu.Unlock()
	g.c.cfg.Port.Moved(p.ServerID, p.RaftAddr)
	if msg != "" {
		g.c.log.Info(msg, "node", p.Name, "server", p.ServerID, "addr", p.GossipAddr)
	}
	g.c.wakeReconciler()
}

// NotifyLeave implements memberlist.EventDelegate. It changes only the table of peers.
//
// Invariant (gossip informs): gossip never removes a server from the configuration.
func (g *gossip) NotifyLeave(n *memberlist.Node) {
	g.mu.Lock()
	p, ok := g.peers[n.Name]
	delete(g.peers, n.Name)
	g.mu.Unlock()
	if ok {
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
	switch level {
	case "[ERR", "[WARN":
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
