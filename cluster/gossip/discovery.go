package gossip

import (
	"slices"

	"github.com/settkv/sett/internal/network"
	"github.com/settkv/sett/kv"
)

// Discovery reports where this node's settings lead. It ignores the addresses that only the data directory has.
func (g *Gossip) Discovery() *kv.Discovery {
	d := &kv.Discovery{BootstrapExpect: g.cfg.Meta().Expect, HasJoin: len(g.cfg.Join) > 0}
	addrs := slices.Concat(g.cfg.Join, g.joins.met(g.cfg.Join)) // runJoin tries no address at which gossip sees a node
	for _, p := range g.Alive() {
		if p.Name != g.cfg.Meta().Name && slices.Contains(addrs, p.GossipAddr) {
			d.JoinLeadsTo = append(d.JoinLeadsTo, p.Name)
		}
	}
	slices.Sort(d.JoinLeadsTo)
	d.Hosts, d.OtherClusters = g.hostsInJoin(), g.otherClustersInJoin()
	return d
}

// hostsInJoin returns the hosts of join that lead to exactly one node, by the id of that node.
func (g *Gossip) hostsInJoin() map[string]string {
	names := map[string]string{} // by gossip address
	for _, p := range slices.Concat(g.everSeen(), g.Alive()) {
		names[p.GossipAddr] = p.Name
	}
	names[g.Addr()] = g.cfg.Meta().Name
	hosts := map[string]string{}
	for _, addr := range g.cfg.Join {
		named, err := network.ParseAddress(addr)
		if r := g.joins.ofOneFamily(addr); err == nil && len(r) == 1 && names[r[0].lastMet] != "" {
			hosts[names[r[0].lastMet]] = named.Host
		}
	}
	return hosts
}

func (g *Gossip) otherClustersInJoin() (addrs []string) {
	for _, addr := range g.missing() {
		if slices.Contains(g.cfg.Join, addr) && slices.ContainsFunc(g.joins.ofOneFamily(addr), joinResult.foreign) {
			addrs = append(addrs, network.WithoutLogin(addr))
		}
	}
	return addrs
}
