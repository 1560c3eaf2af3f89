package cluster

import (
	"slices"

	"github.com/settkv/sett/kv"
)

// Discovery reports where this node's settings lead. It ignores the addresses that only the data directory has.
func (c *Cluster) Discovery() *kv.Discovery {
	d := &kv.Discovery{BootstrapExpect: c.cfg.BootstrapExpect, HasJoin: len(c.cfg.Join) > 0}
	addrs := slices.Concat(c.cfg.Join, c.joins.met(c.cfg.Join)) // runJoin tries no address at which gossip sees a node
	for _, p := range c.gossip.alive() {
		if p.Name != c.cfg.Name && slices.Contains(addrs, p.GossipAddr) {
			d.JoinLeadsTo = append(d.JoinLeadsTo, p.Name)
		}
	}
	slices.Sort(d.JoinLeadsTo)
	return d
}
