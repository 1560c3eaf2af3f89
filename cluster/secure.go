package cluster

// SecureNode returns the name of a running node that has the setting secure, or "". It prefers this node. Nodes
// outside the cluster don't count, because gossip also reaches new machines at old addresses.
func (c *Cluster) SecureNode() string {
	if c.cfg.Secure {
		return c.cfg.Name
	}
	if !c.gossip.SawSecure() { // spares other clusters the search
		return ""
	}
	for _, p := range c.gossip.Alive() {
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
		switch p, runs := c.gossip.Peer(s.ID); {
		case s.ID == c.cfg.ServerID, runs && p.Secure:
			secure++
		case runs:
			return false
		}
	}
	return c.cfg.Secure && secure >= quorum(len(servers))
}

// AnnounceTokens tells other nodes that requests need a token. A new node sees the members before it has their state.
func (c *Cluster) AnnounceTokens() {
	if !c.tokens.Swap(true) {
		c.gossip.Announce()
	}
}

// TokensAnnounced reports whether this node has seen another one that has called AnnounceTokens. Nodes of
// clusters that are certainly not its own don't count.
func (c *Cluster) TokensAnnounced() bool {
	own := c.ClusterID()
	return c.gossip.SawTokens(own) && (own != "" || !c.form.IgnoresClusters(c.gossip.JoinList()))
}
