package consensus

import "time"

// Hasten shortens Raft's timeouts to LeaseTimeout, the least that raft allows, so that an election begins sooner. A server
// that has not heard from a leader for that long stands at once. It asks for pre-votes first, so it deposes no leader.
//
// Hasten blocks until a leader is known, at most for twice ElectionTimeout, and then restores the timeouts: slow disks and
// networks need them to finish an election. It must not be called concurrently.
func (c *Consensus) Hasten() {
	changed := c.LeaderChanged()
	usual := c.raft.ReloadableConfig()
	short := usual
	short.HeartbeatTimeout, short.ElectionTimeout = c.cfg.LeaseTimeout, c.cfg.LeaseTimeout
	if c.Leader() != "" || c.raft.ReloadConfig(short) != nil {
		return
	}
	select {
	case <-changed:
	case <-time.After(2 * c.cfg.ElectionTimeout):
	case <-c.ctx.Done():
	}
	_ = c.raft.ReloadConfig(usual) // raft has accepted it before
}
