package cluster

import (
	"time"

	"github.com/settkv/sett/kv"
)

// MarginOf returns the margin for a result of Reports.
func (c *Cluster) MarginOf(reports []kv.NodeReport) kv.Margin {
	return kv.NewMargin(reports, func(serverID string) bool {
		s, _ := c.server(serverID)
		return s.Voter
	})
}

// Margin returns the margin without asking other nodes. The leader goes by its Raft contact, and other nodes by gossip.
func (c *Cluster) Margin() kv.Margin {
	var reports []kv.NodeReport
	for _, s := range c.voters() {
		_, live := c.gossip.peer(s.ID)
		if c.IsLeader() {
			live = c.inContact(s.ID)
		}
		live = live || s.ID == c.cfg.ServerID
		reports = append(reports, kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID, Responded: live})
	}
	return c.MarginOf(reports)
}

// inContact reports whether this node has had recent Raft contact with a server.
func (c *Cluster) inContact(serverID string) bool {
	contact, known := c.cfg.Consensus.LastContact(serverID)
	return known && time.Since(contact) <= c.cfg.Timing.LiveWithin
}
