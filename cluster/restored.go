package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/etcdadvice"
	"github.com/settkv/sett/internal/base/sleep"
)

// An offline restore or a recovery makes a node a cluster of one. An operator may do that on every member.
//
// Invariant (one formation): a restored node serves no client until its cluster has a majority of the members that its
// settings name. A node joins only one cluster, so at most one restored node gets that majority. A recovered node must
// serve without a majority, so it stops only when it meets another such node.
const (
	// rivalRounds is for how many of the longest pauses between two attempts to join a meeting with a rival counts.
	rivalRounds = 2

	keepOne = "keep one of them, and start the others with empty data directories"
)

// MarkRestored records that the data directory was filled from a backup.
func (s *State) MarkRestored() error {
	return s.update(func(d *durable) error {
		d.Restored, d.Lone = true, true
		return nil
	})
}

// Restored reports whether the data directory was filled from a backup, and its node has not served yet.
func (s *State) Restored() bool { return s.load().Restored }

// expectedMembers returns the size of the cluster that this node's settings describe.
func (cfg *Config) expectedMembers() int {
	if n := max(cfg.BootstrapExpect, len(cfg.listedVoters())); n > 0 {
		return n
	}
	if !cfg.joinsOthers() {
		return 1
	}
	return max(len(cfg.Join), 2) // the list may include this node
}

func (cfg *Config) joinsOthers() bool {
	own := []string{cfg.GossipAddr, cfg.GossipAdvertise, cfg.RaftAddr, cfg.HTTPAddr, cfg.EtcdURL}
	return slices.ContainsFunc(cfg.Join, func(addr string) bool {
		return !leadsTo(own, cmp.Or(addrOf(strings.TrimSuffix(addr, "/")), addr))
	})
}

// missingMembers returns how many nodes must still join before a restored node serves.
func (c *Cluster) missingMembers() int {
	return max(quorum(c.cfg.expectedMembers())-len(c.cfg.Consensus.Configuration()), 0)
}

// whyNotAlone returns why a restored or recovered node must serve no clients, or "".
func (c *Cluster) whyNotAlone() string {
	d := c.state.load()
	if d.Restored && c.missingMembers() > 0 {
		return fmt.Sprintf("this node was restored alone, and serves once %d more of its members have joined it. "+
			"If several were restored, %s. To run it alone, start it with bootstrap-expect 1, "+
			"or %s", c.missingMembers(), keepOne, etcdadvice.RunAlone)
	}
	if r := c.rival.Load(); d.Lone && r != nil && time.Since(r.at) < rivalRounds*c.cfg.Timing.JoinMax {
		return r.reason
	}
	return ""
}

// noteRival records a meeting with a node of another cluster, if that one serves alone after a recovery. A node that
// looks for no others ignores it, so that a copy can't stop its original.
func (c *Cluster) noteRival(m meta) {
	if m.Lone && m.Name != c.cfg.Name && c.cfg.joinsOthers() {
		reason := fmt.Sprintf("this node and %s were each recovered or restored as a cluster of one: %s", m.Name, keepOne)
		c.rival.Store(&rejection{reason: reason, at: time.Now()})
	}
}

// runLone removes the marks of a restore and a recovery when they have served their purpose.
func (c *Cluster) runLone(ctx context.Context) {
	for was := c.state.load(); was.Restored || was.Lone; was = c.state.load() {
		c.form.report(c.state.update(func(d *durable) error {
			d.Restored = d.Restored && c.missingMembers() > 0
			d.Lone = d.Lone && len(c.cfg.Consensus.Configuration()) <= 1
			return nil
		}))
		if c.state.load() != was {
			c.gossip.announce()
		}
		if why := c.whyNotAlone(); why != "" && c.warn.Allow("alone") {
			c.log.Warn("this node serves no clients", "why", why)
		}
		if !sleep.For(ctx, sleep.UntilTick(c.cfg.Timing.Reconcile)) {
			return
		}
	}
}
