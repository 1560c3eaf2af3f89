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
	// Activity is nil if the caller lacks PermissionDebug, and Backups if the member has no backup-target. A member with an
	// older version reports neither.
	Activity *Activity     `json:"activity,omitempty"`
	Backups  *BackupStatus `json:"backups,omitempty"`
}

// Activity counts the requests that a node's clients have sent through all its APIs, without streams and requests about the
// cluster. The difference between two of them gives rates and latencies.
type Activity struct {
	// ElapsedMS is the time since the counts began at 0.
	ElapsedMS int64 `json:"elapsed_ms"`
	// Reads[i] and Writes[i] count the requests that took longer than BoundsUS[i-1] microseconds, and at most BoundsUS[i]. Their
	// last elements count all slower ones.
	BoundsUS []int64  `json:"bounds_us"`
	Reads    []uint64 `json:"reads"`
	Writes   []uint64 `json:"writes"`
	// Failed counts those among them that the cluster could not serve, for example without a leader.
	Failed uint64 `json:"failed"`
}

// BackupStatus describes a node's scheduled backups since its start.
type BackupStatus struct {
	IntervalS int64 `json:"interval_s"`
	// VerifiedAt is when the node last read a backup back from the target and verified it, in RFC 3339. It is empty if it never has.
	VerifiedAt string `json:"verified_at,omitempty"`
	Failures   uint64 `json:"failures"`
}
