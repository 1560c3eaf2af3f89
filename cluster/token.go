package cluster

import (
	"slices"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/roster"
)

// application is what a node without a cluster says about the cluster that it looks for.
type application struct {
	Token string   `json:"token"` // its hash
	Join  []string `json:"join"`
}

// application returns nil if this node has a cluster, or no token.
func (c *Cluster) application() *application {
	if c.cfg.Token == "" || c.ClusterID() != "" {
		return nil
	}
	return &application{Token: formation.HashToken(c.cfg.Token), Join: c.cfg.Join}
}

// whyOtherCluster returns why the new node p looks for another cluster, or "".
//
// Gossip has already refused founders whose token differs from the one in the cluster id. In two other cases the token
// is no proof, and the node's addresses decide (see isListedBy). A different token proves nothing if the cluster id has
// no token, or if the node only joins, because etcd ignores the token then. An equal token proves nothing for a founder
// with a new name, because many clusters use the default token or a copied one.
func (w *world) whyOtherCluster(p gossip.Sighting, id identity) string {
	switch a := id.Application; {
	case a == nil || w.isListedBy(id.RaftAddr, a.Join):
		return ""
	case formation.TokenOf(w.clusterID) == "" && w.sharesList(id): // a restored or recovered cluster
		return ""
	case a.Token != formation.TokenOf(w.clusterID) && a.Token != w.own.Token:
		return formation.EtcdOtherTokenAndList
	case p.Expect == 0 || w.hasRecordOf(id.ID):
		return ""
	}
	return formation.EtcdOtherList
}

// sharesList reports whether a new node has the leader's token, and each of the two lists the other.
func (w *world) sharesList(id identity) bool {
	a := id.Application
	return a.Token == w.own.Token && peer.LeadsTo(w.own.Join, id.RaftAddr) &&
		peer.LeadsTo(a.Join, w.peers[w.self].RaftAddr)
}

// hasRecordOf reports whether a member has or had a name. An administrator may have removed the lost server.
func (w *world) hasRecordOf(name string) bool {
	for _, r := range w.records {
		if r.ID == name {
			return true
		}
	}
	return false
}

// isListedBy reports whether a new node at addr is configured for this cluster. That is so if it has the address of a
// member, or if join lists all voters. If only one server is listed, join must contain nothing else, because a single
// stale address is a common mistake.
func (w *world) isListedBy(addr string, join []string) bool {
	awaits := func(r roster.MemberRecord) bool { return peer.LeadsTo(r.Listed().PeerURLs, addr) }
	if _, used := w.usesAddr(addr, ""); used || slices.ContainsFunc(w.unstarted(), awaits) {
		return true
	}
	listed := 0
	for _, s := range w.servers {
		if peer.LeadsTo(join, s.Addr) || peer.LeadsTo(join, w.records[s.ID].GossipAddr) {
			listed++
		} else if s.Voter {
			return false
		}
	}
	return listed > 1 || listed == len(join)
}
