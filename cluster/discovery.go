package cluster

import (
	"errors"
	"slices"

	"github.com/settkv/sett/internal/base/signpost"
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
	d.Hosts, d.OtherClusters = c.hostsInJoin(), c.otherClustersInJoin()
	return d
}

// hostsInJoin returns the hosts of join that lead to exactly one node, by the id of that node.
func (c *Cluster) hostsInJoin() map[string]string {
	names := map[string]string{} // by gossip address
	for _, p := range slices.Concat(c.gossip.everSeen(), c.gossip.alive()) {
		names[p.GossipAddr] = p.Name
	}
	names[c.GossipAddr()] = c.cfg.Name
	hosts := map[string]string{}
	for _, addr := range c.cfg.Join {
		named, err := signpost.Parse(addr)
		if r := c.joins.ofOneFamily(addr); err == nil && len(r) == 1 && names[r[0].lastMet] != "" {
			hosts[names[r[0].lastMet]] = named.Host
		}
	}
	return hosts
}

func (c *Cluster) otherClustersInJoin() (addrs []string) {
	foreign := func(r joinResult) bool { return errors.As(r.err, new(otherClusterError)) }
	for _, addr := range c.gossip.missing() {
		if slices.Contains(c.cfg.Join, addr) && slices.ContainsFunc(c.joins.ofOneFamily(addr), foreign) {
			addrs = append(addrs, signpost.WithoutLogin(addr))
		}
	}
	return addrs
}
