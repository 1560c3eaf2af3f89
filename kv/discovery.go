package kv

// Discovery has the facts that decide which cluster a node finds if it starts with an empty data directory.
type Discovery struct {
	// BootstrapExpect is the setting bootstrap-expect. With 1, the node forms a cluster alone.
	BootstrapExpect int `json:"bootstrap_expect"`
	// HasJoin reports whether the setting join has an address.
	HasJoin bool `json:"has_join"`
	// JoinLeadsTo names the other running nodes to which those addresses lead.
	JoinLeadsTo []string `json:"join_leads_to,omitempty"`
	// Hosts has the hosts of those addresses, by the id of the one node that each leads to.
	Hosts map[string]string `json:"hosts,omitempty"`
	// OtherClusters has the addresses that lead to a member of another cluster with the same secret.
	OtherClusters []string `json:"other_clusters,omitempty"`
}
