package formation

import "github.com/settkv/sett/cluster/gossip"

// Meta returns this node's metadata for gossip, as far as its settings and its state decide it.
func (f *Formation) Meta() gossip.Meta {
	cfg, d := &f.cfg, f.state.load()
	m := gossip.Meta{
		Name: cfg.Name, ClusterID: d.ClusterID, RaftAddr: cfg.RaftAddr, HTTPAddr: cfg.HTTPAddr,
		Expect: cfg.BootstrapExpect, Nonvoter: cfg.Nonvoter, Promised: d.Promise != nil, Removed: d.Removed,
		Waits:    d.ClusterID == "" && len(cfg.Join) == 0 && cfg.BootstrapExpect == 0,
		Takeover: f.TakingOver(), Origin: f.Origin().encode(), Secure: cfg.Secure,
		EtcdURL: cfg.EtcdURL, Version: cfg.Version,
	}
	if d.ClusterID == "" {
		m.Token = cfg.founderToken()
	}
	return m
}

// WhyForeign returns why the node m has another cluster, origin or token than this one, or "". It notes another
// origin for the readiness check.
//
// Invariant (one formation): gossip refuses a node of another cluster, also if a member of this cluster relayed its
// address. Otherwise two clusters could merge.
func (f *Formation) WhyForeign(m gossip.Meta) string {
	switch own := f.state.ClusterID(); {
	case differ(own, m.ClusterID):
		return "it belongs to cluster " + m.ClusterID + ", this node to " + own
	case f.keepsApart(m):
		f.noteApart(m)
		return "its data comes from another cluster or restore"
	case differ(boundToken(own, f.cfg.founderToken()), boundToken(m.ClusterID, m.Token)):
		return otherToken
	}
	return ""
}

func founderOf(p gossip.Sighting) Founder {
	return Founder{ID: p.ServerID, Name: p.Name, RaftAddr: p.RaftAddr, HTTPAddr: p.HTTPAddr}
}
