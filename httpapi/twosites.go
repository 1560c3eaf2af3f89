package httpapi

import (
	"strings"

	"github.com/settkv/sett/internal/base/backend"
	"github.com/settkv/sett/kv"
)

// These headers keep a client that reaches two sites at the one that has its writes.
const (
	headerOnlyCluster = "Sett-Only-Cluster"
	headerOldSites    = "Sett-Old-Sites"
	headerOther       = "Sett-Other-Cluster"
)

// checkOnlyCluster rejects a request for another cluster. A standby serves it, because its responses tell its role.
func (x *exchange) checkOnlyCluster() error {
	only := x.r.Header.Get(headerOnlyCluster)
	if id := x.s.clusterID(); only == "" || id == "" || id == only {
		return nil
	}
	if !x.call.Authenticated() { // the 401 names no cluster, and the client must not take it for that of its own
		x.setHeader(headerOther, "true")
		return nil
	}
	if x.s.gate.Store().StandbyPhase() != kv.StandbyNone {
		return nil
	}
	x.Header().Set("Connection", "close") // a proxy may lead the next one to the right cluster
	return kv.NotApplied(kv.CodeNotReady, "this node belongs to another cluster than the one in %s", headerOnlyCluster)
}

func (x *exchange) describeOldSites() {
	s, ok := x.s.cfg.Store.(backend.Successor)
	if !ok {
		return
	}
	if ids := s.OldSites(); len(ids) > 0 {
		x.setHeader(headerOldSites, strings.Join(ids, " "))
	}
}
