package gossip

import (
	"errors"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/settkv/sett/internal/wait"
)

// events passes the events of one memberlist to gossip until it is retired. Its timers still fire after its shutdown.
type events struct {
	*Gossip
	retired atomic.Bool
}

// NotifyLeave implements memberlist.EventDelegate.
func (e *events) NotifyLeave(n *memberlist.Node) {
	if !e.retired.Load() {
		e.Gossip.NotifyLeave(n)
	}
}

// vet decodes a node's metadata. It returns the reason to refuse the node, or "" if the node is acceptable.
func (g *Gossip) vet(n *memberlist.Node) (Meta, string) {
	m, err := decodeMeta(n.Meta)
	if err != nil {
		return m, err.Error()
	}
	return m, g.cfg.WhyForeign(m)
}

// NotifyAlive implements memberlist.AliveDelegate. It runs under memberlist's lock.
func (g *Gossip) NotifyAlive(n *memberlist.Node) error {
	if n.Name == g.cfg.ServerID {
		return nil
	}
	if _, why := g.vet(n); why != "" {
		if g.warn.Allow("rejected " + n.Name) {
			g.log.Warn("gossip refused a node", "server", n.Name, "addr", n.Address(), "why", why)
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
func (g *Gossip) NotifyMerge(nodes []*memberlist.Node) error {
	var why string
	for _, n := range nodes {
		if _, why = g.vet(n); why == "" {
			return nil
		}
	}
	if why == "" {
		return nil
	}
	if g.warn.Allow("merge") {
		g.log.Warn("merge with another cluster refused: check join and cluster-name", "why", why)
	}
	return errors.New("merge refused: " + why)
}

// NotifyJoin implements memberlist.EventDelegate.
func (g *Gossip) NotifyJoin(n *memberlist.Node) { g.notice(n, "gossip sees a node") }

// NotifyUpdate implements memberlist.EventDelegate.
func (g *Gossip) NotifyUpdate(n *memberlist.Node) { g.notice(n, "") }

func (g *Gossip) notice(n *memberlist.Node, msg string) {
	if n.Name == g.cfg.ServerID {
		return
	}
	m, why := g.vet(n)
	if why != "" {
		return // the node joined another cluster after NotifyAlive
	}
	if m.Secure {
		g.secureSeen.Store(true)
	}
	if m.Tokens {
		g.withTokens.Store(m.ClusterID, true)
		g.withTokens.Store("", true)
	}
	p := Sighting{Meta: m, ServerID: n.Name, GossipAddr: n.Address()}
	expect := g.cfg.Meta().Expect
	g.mu.Lock()
	if _, seen := g.peers[p.ServerID]; !seen {
		g.since[p.ServerID] = time.Now()
	}
	was := g.last[p.ServerID].GossipAddr
	entered := was != "" && g.last[p.ServerID].ClusterID == "" && p.ClusterID != ""
	if entered && p.Expect == expect && p.Expect > 1 && !slices.Contains(g.fellows, p.ClusterID) {
		g.fellows = append(g.fellows, p.ClusterID)
	}
	g.peers[p.ServerID], g.last[p.ServerID] = p, p
	g.mu.Unlock()
	g.cfg.Port.Moved(p.ServerID, p.RaftAddr)
	if msg != "" {
		g.redirect(p, was)
		g.log.Info(msg, "node", p.Name, "server", p.ServerID, "addr", p.GossipAddr)
	}
	g.cfg.Found()
}

// NotifyLeave implements memberlist.EventDelegate. It changes only the table of peers.
//
// Invariant (gossip informs): gossip never removes a server from the configuration.
func (g *Gossip) NotifyLeave(n *memberlist.Node) {
	g.mu.Lock()
	p, ok := g.peers[n.Name]
	if ok {
		g.since[n.Name] = time.Now()
	}
	delete(g.peers, n.Name)
	maps.DeleteFunc(g.moves, func(m move, _ bool) bool { return m.server == n.Name })
	g.mu.Unlock()
	if ok {
		wait.Signal(g.lost)
		g.log.Info("gossip lost a node", "node", p.Name, "server", p.ServerID, "addr", p.GossipAddr)
	}
}

// NodeMeta implements memberlist.Delegate.
func (g *Gossip) NodeMeta(int) []byte {
	b, err := g.cfg.Meta().encode()
	if err != nil {
		// Unreachable, because Start checked the size.
		g.log.Error("can't encode gossip metadata", "error", err)
	}
	return b
}

// NotifyMsg implements memberlist.Delegate. Sett sends no user messages.
func (g *Gossip) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (g *Gossip) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (g *Gossip) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (g *Gossip) MergeRemoteState([]byte, bool) {}
