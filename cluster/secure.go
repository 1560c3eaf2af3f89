package cluster

// SecureNode returns the name of a running node that has the setting secure, or "". It prefers this node. Nodes
// outside the cluster don't count, because gossip also reaches new machines at old addresses.
func (c *Cluster) SecureNode() string {
	if c.cfg.Secure {
		return c.cfg.Name
	}
	if !c.secureSeen.Load() {
		return ""
	}
	for _, p := range c.gossip.alive() {
		if p.Secure && (p.ClusterID == c.ClusterID() || c.inConfiguration(p.ServerID)) {
			return p.Name
		}
	}
	return ""
}

// AllSecure reports whether all running members have the setting secure, and are a majority.
func (c *Cluster) AllSecure() bool {
	servers, secure := c.cfg.Consensus.Configuration(), 0
	for _, s := range servers {
		switch p, runs := c.gossip.peer(s.ID); {
		case s.ID == c.cfg.ServerID, runs && p.Secure:
			secure++
		case runs:
			return false
		}
	}
	return c.cfg.Secure && secure >= quorum(len(servers))
}
