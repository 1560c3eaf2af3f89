package cluster

// EtcdData says how far the data reaches that etcd has left in a node's data directory. Indexes and terms are those of etcd's log.
type EtcdData struct {
	Cluster uint64 `json:"cluster"`
	// Member is the node's id in etcd. Voters has the ids of all voters in its database.
	Member uint64   `json:"member"`
	Voters []uint64 `json:"voters"`
	// Applied is the last entry in the database.
	Applied     uint64 `json:"applied"`
	AppliedTerm uint64 `json:"applied_term"`
	// Last is the last entry in the log. No entry after LastWrite changes data or members.
	Last      uint64 `json:"last"`
	LastTerm  uint64 `json:"last_term"`
	LastWrite uint64 `json:"last_write"`
}

// takingOver reports whether this node continues a cluster of etcd, and serves no clients yet.
func (c *Cluster) takingOver() bool { return c.cfg.TakingOver != nil && c.cfg.TakingOver() }
