package cluster

// SecureNode returns the name of a running node that has the setting secure, or "". It prefers this node.
func (c *Cluster) SecureNode() string {
	if c.cfg.Secure {
		return c.cfg.Name
	}
	if !c.secureSeen.Load() {
		return ""
	}
	for _, p := range c.gossip.alive() {
		if p.Secure {
			return p.Name
		}
	}
	return ""
}
