package kv

// Roles of a server, as the HTTP API spells them.
const (
	RoleLeader    = "leader"
	RoleFollower  = "follower"
	RoleCandidate = "candidate"
)

// States of a member, as the HTTP API spells them.
const (
	StateAlive   = "alive"
	StateSuspect = "suspect"
	StateGone    = "gone"
	// StateUnstarted is the state of a member that was added before its node started.
	StateUnstarted = "unstarted"
)

// Member is a server of the cluster as people see it.
type Member struct {
	ID            string `json:"id"`
	ServerID      string `json:"server_id"`
	RaftAddr      string `json:"raft_addr"`
	HTTPAddr      string `json:"http_addr"`
	GossipAddr    string `json:"gossip_addr"`
	Voter         bool   `json:"voter"`
	State         string `json:"state"`
	Role          string `json:"role"`
	LastContactMS int64  `json:"last_contact_ms"` // -1 if unknown
	AppliedIndex  uint64 `json:"applied_index"`
	Lag           uint64 `json:"lag"` // entries behind the leader's commit index
	Version       string `json:"version"`
	// Install is set while the server receives a snapshot, because it lacks more than the log of the leader holds.
	Install *Install `json:"install,omitempty"`
}

// Install is the progress of a snapshot on its way to a server.
type Install struct {
	ReceivedBytes uint64 `json:"received_bytes"`
	TotalBytes    uint64 `json:"total_bytes"`
}

// ClusterInfo is the response to GET /v1/cluster.
type ClusterInfo struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Leader string `json:"leader"`
	Term   uint64 `json:"term"`
	// FeatureLevel is the newest level of commands and formats that all members support.
	FeatureLevel uint64          `json:"feature_level"`
	Members      []Member        `json:"members"`
	Settings     ClusterSettings `json:"settings"`
	// Unstarted has the members that wait for their nodes. They are no servers, and don't count for the quorum.
	Unstarted []Member `json:"unstarted,omitempty"`
}

// MemberSpec describes a server to add. The leader asks the server itself for its server id.
type MemberSpec struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raft_addr"`
	HTTPAddr string `json:"http_addr"`
	Voter    bool   `json:"voter"`
}
