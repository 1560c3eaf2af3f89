package cluster

import (
	"math/rand/v2"
	"slices"

	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/logging"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/internal/wait"
)

// newCluster connects gossip, formation and membership. It starts none of them.
func newCluster(cfg Config) *Cluster {
	cfg.defaults()
	c := &Cluster{
		cfg: cfg, log: cfg.Logger, state: cfg.State, warn: &logging.Limiter{Every: cfg.Timing.WarnEvery}, run: rand.Uint64(),
		change: make(chan struct{}, 1), poke: make(chan struct{}, 1), found: make(chan struct{}, 1),
		formed: make(chan struct{}, 1),
	}
	c.gossip = gossip.New(gossip.Config{
		Node: cfg.Node, Warnings: c.warn,
		Meta: c.localMeta, Stored: c.storedAddrs, Complete: c.seesAllServers,
		WhyForeign: func(m gossip.Meta) string { return c.form.WhyForeign(m) },
		Found: func() {
			wait.Signal(c.found)
			wait.Signal(c.poke)
		},
	})
	c.form = formation.New(formation.Config{
		Node: cfg.Node, Settings: cfg.Settings, State: c.state, Consensus: cfg.Consensus, Gossip: c.gossip, Warnings: c.warn,
		StandsIn: cfg.Token != "" || len(cfg.Listed) > 0 || cfg.RosterOnly != nil || cfg.TakingOver != nil,
		Formed:   c.formed,
		Files: formation.Origin{
			Cluster: cfg.Etcd.Cluster, Member: cfg.Etcd.Member, Snapshot: cfg.EtcdSnapshot, Applied: cfg.Etcd.Applied,
			Voters: slices.Sorted(slices.Values(cfg.Etcd.Voters)),
		},
	})
	return c
}

func (c *Cluster) localMeta() gossip.Meta {
	m := c.form.Meta()
	m.Tokens = c.tokens.Load()
	return m
}

// storedAddrs returns the gossip addresses of the other members, as far as this node's disk has them.
func (c *Cluster) storedAddrs() []string {
	addrs := c.state.Seeds()
	if c.ClusterID() == "" {
		return addrs
	}
	for _, r := range c.cfg.Directory.Records() {
		if !r.Removed && r.ServerID != c.cfg.ServerID {
			addrs = append(addrs, r.GossipAddr)
		}
	}
	return addrs
}

// seesAllServers reports whether this node has a configuration, and gossip sees all other servers of it.
func (c *Cluster) seesAllServers() bool {
	servers := c.cfg.Consensus.Configuration()
	return len(servers) > 0 && !slices.ContainsFunc(servers, func(s roster.Server) bool {
		_, seen := c.gossip.Peer(s.ID)
		return !seen && s.ID != c.cfg.ServerID
	})
}
