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
)

// checkOnlyCluster rejects a request for another cluster. A standby serves it, because its responses tell its role.
func (x *exchange) checkOnlyCluster() error {
	only := x.r.Header.Get(headerOnlyCluster)
	if only == "" || !x.call.Authenticated() {
		return nil
	}
	if id := x.s.clusterID(); id == "" || id == only || x.s.gate.Store().StandbyPhase() != kv.StandbyNone {
		return nil
	}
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
