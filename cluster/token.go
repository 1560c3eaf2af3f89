package cluster

import (
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/google/uuid"

	"github.com/settkv/sett/internal/base/etcdadvice"
	"github.com/settkv/sett/kv"
)

// A cluster that is formed with a token has a hash of it in its id. So every member knows the token from its data, whatever
// its flags say later. Such an id is a UUID of version 8 that ends in the hash. Any other id says nothing about a token.
//
// Invariant (one formation): a founder forms and joins no cluster of another token.
const (
	tokenHashBytes = 4

	otherToken = "it has another " + etcdadvice.Token + " than this node"
)

// hashToken returns the hash of a token in hexadecimal, or "" for no token.
func hashToken(token string) string {
	if token == "" {
		return ""
	}
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:tokenHashBytes])
}

// tokenOf returns the hash of the token in a cluster id, or "" if the id has none.
func tokenOf(clusterID string) string {
	id, err := uuid.Parse(clusterID)
	if err != nil || id.Version() != tokenUUIDVersion {
		return ""
	}
	return hex.EncodeToString(id[len(id)-tokenHashBytes:])
}

// differ reports whether both values are known and not equal.
func differ(a, b string) bool { return a != "" && b != "" && a != b }

// founderToken returns the hash of the token with which this node would form a cluster, or "" if it forms none.
func (cfg *Config) founderToken() string {
	if cfg.BootstrapExpect == 0 {
		return ""
	}
	return hashToken(cfg.Token)
}

// boundToken returns the hash of the token that binds a node: that of its cluster, or else the one with which it would form one.
func boundToken(clusterID, founderToken string) string {
	if clusterID != "" {
		return tokenOf(clusterID)
	}
	return founderToken
}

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
	return &application{Token: hashToken(c.cfg.Token), Join: c.cfg.Join}
}

// whyOtherCluster returns why the new node p looks for another cluster, or "".
//
// Gossip has already refused founders whose token differs from the one in the cluster id. In two other cases the token
// is no proof, and the node's addresses decide (see isListedBy). A different token proves nothing if the cluster id has
// no token, or if the node only joins, because etcd ignores the token then. An equal token proves nothing for a founder
// with a new name, because many clusters use the default token or a copied one.
func (w *world) whyOtherCluster(p sighting, id identity) string {
	switch a := id.Application; {
	case a == nil || w.isListedBy(id.RaftAddr, a.Join):
		return ""
	case tokenOf(w.clusterID) == "" && w.sharesList(id): // a restored or recovered cluster
		return ""
	case a.Token != tokenOf(w.clusterID) && a.Token != w.own.Token:
		return etcdadvice.OtherTokenAndList
	case p.Expect == 0 || w.hasRecordOf(id.ID):
		return ""
	}
	return etcdadvice.OtherList
}

// sharesList reports whether a new node has the leader's token, and each of the two lists the other.
func (w *world) sharesList(id identity) bool {
	a := id.Application
	return a.Token == w.own.Token && leadsTo(w.own.Join, id.RaftAddr) && leadsTo(a.Join, w.peers[w.self].RaftAddr)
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
	awaits := func(r kv.MemberRecord) bool { return leadsTo(r.Listed().PeerURLs, addr) }
	if _, used := w.usesAddr(addr, ""); used || slices.ContainsFunc(w.unstarted(), awaits) {
		return true
	}
	listed := 0
	for _, s := range w.servers {
		if leadsTo(join, s.Addr) || leadsTo(join, w.records[s.ID].GossipAddr) {
			listed++
		} else if s.Voter {
			return false
		}
	}
	return listed > 1 || listed == len(join)
}
