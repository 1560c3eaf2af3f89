package kv

// ClusterHealth is the state of a cluster, as one node has collected it from the others.
type ClusterHealth struct {
	// Quorum is true if a leader has confirmed with a majority of the voters that it leads, after the request arrived.
	Quorum bool `json:"quorum"`
	// Reason gives the cause and the remedy if Quorum is false.
	Reason string `json:"reason,omitempty"`
	// Nodes has a report for each member.
	Nodes []NodeReport `json:"nodes"`
}

// NodeReport is a member's response to the node that collects a ClusterHealth.
type NodeReport struct {
	ID       string `json:"id"`
	ServerID string `json:"server_id"`
	// Responded is true if the member responded. Otherwise Problem gives the cause and the remedy.
	Responded bool   `json:"responded"`
	Problem   string `json:"problem,omitempty"`
	// OtherCluster is the id of the cluster of the node at the member's address, if that is another cluster.
	OtherCluster string `json:"other_cluster,omitempty"`
	// Status and Checks are the member's own status and readiness checks. A member with an older version of Sett reports no
	// status, and only the check of its disk.
	Status *Status `json:"status,omitempty"`
	Checks []Check `json:"checks,omitempty"`
}
