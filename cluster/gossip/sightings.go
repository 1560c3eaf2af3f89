package gossip

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/cluster/peer"
)

// Sighting is another node as gossip sees it.
type Sighting struct {
	Meta
	ServerID   string
	GossipAddr string
}

// Target returns the node as the target of a call.
func (p Sighting) Target() peer.Target { return peer.Target{Server: p.ServerID, Addr: p.RaftAddr} }

// Peer returns the peer with a server id, if gossip sees it alive.
func (g *Gossip) Peer(serverID string) (Sighting, bool) {
	g.mu.RLock()
	defer g.mu.RUnlock()
	p, ok := g.peers[serverID]
	if !ok || g.cfg.WhyForeign(p.Meta) != "" {
		return Sighting{}, false
	}
	return p, true
}

// Since returns when gossip has last found or lost a server. For this node it returns the time of NoteCluster.
// It returns the zero time if neither has happened.
func (g *Gossip) Since(serverID string) time.Time {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.since[serverID]
}

// NoteCluster records that this node has just formed or joined a cluster.
func (g *Gossip) NoteCluster() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.since[g.cfg.ServerID] = time.Now()
}

// Alive returns the other nodes that gossip sees alive, ordered by server id.
func (g *Gossip) Alive() []Sighting {
	g.mu.RLock()
	defer g.mu.RUnlock()
	out := make([]Sighting, 0, len(g.peers))
	for _, p := range g.peers {
		if g.cfg.WhyForeign(p.Meta) == "" {
			out = append(out, p)
		}
	}
	slices.SortFunc(out, func(a, b Sighting) int { return strings.Compare(a.ServerID, b.ServerID) })
	return out
}

// everSeen returns the newest sighting of every node that gossip has seen since the start.
func (g *Gossip) everSeen() []Sighting {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.Collect(maps.Values(g.last))
}

// SawForming reports whether a candidate of this node's own formation has entered a cluster.
func (g *Gossip) SawForming(clusterID string) bool {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return slices.Contains(g.fellows, clusterID)
}

// SawSecure reports whether gossip has ever seen a node with Meta.Secure. It takes no lock.
func (g *Gossip) SawSecure() bool { return g.secureSeen.Load() }

// SawTokens reports whether gossip has ever seen a node of a cluster with Meta.Tokens. The id "" means any node.
func (g *Gossip) SawTokens(clusterID string) bool {
	_, seen := g.withTokens.Load(clusterID)
	return seen
}
