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

// AllSecure reports whether all members run, and have the setting secure.
func (c *Cluster) AllSecure() bool {
	for _, s := range c.cfg.Consensus.Configuration() {
		if p, _ := c.gossip.peer(s.ID); s.ID != c.cfg.ServerID && !p.Secure {
			return false
		}
	}
	return c.cfg.Secure
}
