package kv

import (
	"cmp"
	"time"
)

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

// ClusterSettings are the settings whose effect a client can observe. They are replicated
// and equal on every node. Sizes are in bytes. HistoryRetentionBytes 0 means no bound.
//
// The JSON names are part of the log and of the data store, and must never change.
type ClusterSettings struct {
	HistoryRetention      time.Duration `json:"HistoryRetention"`
	HistoryRetentionBytes uint64        `json:"HistoryRetentionBytes"`
	MaxKeyBytes           uint64        `json:"MaxKeyBytes"`
	MaxValueBytes         uint64        `json:"MaxValueBytes"`
	MaxRequestBytes       uint64        `json:"MaxRequestBytes"`
	// MaxRevisionKeys is the number of keys that the delete of a range may remove. Other writes and a lease may have a
	// tenth of it, and at least MaxTouchedKeys. It is 0 until the cluster has feature level 3; see RevisionKeys.
	MaxRevisionKeys uint64 `json:"MaxRevisionKeys,omitempty"`
	// UndoWindow is how long the history outlasts HistoryRetention and the compactions of etcd's clients, counted from each change.
	// UndoWindowBytes bounds the keys and values that were written within it. Both are 0 until the cluster has feature level 3.
	UndoWindow      time.Duration `json:"UndoWindow,omitempty"`
	UndoWindowBytes uint64        `json:"UndoWindowBytes,omitempty"`
}

// UndoBudget returns the bytes that the undo window may have, or 0 if there is none. HistoryRetentionBytes bounds it too.
func (s ClusterSettings) UndoBudget() uint64 {
	if s.UndoWindow == 0 {
		return 0
	}
	return min(cmp.Or(s.UndoWindowBytes, DefaultUndoWindowBytes), cmp.Or(s.HistoryRetentionBytes, HistoryBytesBound))
}

// DefaultUndoWindowBytes is the default of ClusterSettings.UndoWindowBytes.
const DefaultUndoWindowBytes = 1 << 30

// RevisionKeys returns the limit that MaxRevisionKeys sets.
func (s ClusterSettings) RevisionKeys() int {
	return int(min(max(s.MaxRevisionKeys, MaxRevisionKeysFloor), MaxRevisionKeysBound))
}

// SettingsChange changes the cluster settings whose fields are not nil.
type SettingsChange struct {
	HistoryRetention      *time.Duration `json:"history_retention,omitempty"`
	HistoryRetentionBytes *uint64        `json:"history_retention_bytes,omitempty"`
	MaxKeyBytes           *uint64        `json:"max_key_bytes,omitempty"`
	MaxValueBytes         *uint64        `json:"max_value_bytes,omitempty"`
	MaxRequestBytes       *uint64        `json:"max_request_bytes,omitempty"`
	MaxRevisionKeys       *uint64        `json:"max_revision_keys,omitempty"`
	UndoWindow            *time.Duration `json:"undo_window,omitempty"`
	UndoWindowBytes       *uint64        `json:"undo_window_bytes,omitempty"`
}

// Apply returns s with the change applied. A change that lowers HistoryRetention lowers UndoWindow to the same, unless it sets that
// too: its sender wants the older history to go.
func (c SettingsChange) Apply(s ClusterSettings) ClusterSettings {
	if c.HistoryRetention != nil {
		if *c.HistoryRetention < s.HistoryRetention {
			s.UndoWindow = min(s.UndoWindow, *c.HistoryRetention)
		}
		s.HistoryRetention = *c.HistoryRetention
	}
	if c.UndoWindow != nil {
		s.UndoWindow = *c.UndoWindow
	}
	for _, f := range []struct{ to, from *uint64 }{
		{&s.HistoryRetentionBytes, c.HistoryRetentionBytes}, {&s.MaxKeyBytes, c.MaxKeyBytes},
		{&s.MaxValueBytes, c.MaxValueBytes}, {&s.MaxRequestBytes, c.MaxRequestBytes},
		{&s.MaxRevisionKeys, c.MaxRevisionKeys}, {&s.UndoWindowBytes, c.UndoWindowBytes},
	} {
		if f.from != nil {
			*f.to = *f.from
		}
	}
	return s
}

// Upper bounds of the cluster settings. They follow from the store's design.
//
// Invariant (bounded apply): a transaction touches at most 64 MiB, so a bigger request can't
// be applied. The engine adds bytes to each key, so a key must be shorter than its limit.
const (
	MaxKeyBytesBound      = 28 << 10
	MaxValueBytesBound    = 32 << 20
	MaxRequestBytesBound  = 64 << 20
	MaxRevisionKeysBound  = 10_000_000
	HistoryRetentionBound = 100 * 365 * 24 * time.Hour
	HistoryBytesBound     = 1 << 50
)

// Lower bounds of the cluster settings. With lower values clients could hardly write
// anything to the store.
const (
	MaxKeyBytesFloor     = 64
	MaxValueBytesFloor   = 64
	MaxRequestBytesFloor = 1 << 20
	MaxRevisionKeysFloor = MaxTouchedKeys
	UndoWindowBytesFloor = 1 << 20
)

// LeaderInfo describes the current leader, as one node knows it. HTTPAddr is host:port, or a URL without a path. ID and
// HTTPAddr are empty if the node knows the leader only from the Raft configuration.
type LeaderInfo struct {
	ServerID, ID, HTTPAddr string
}

// MemberSpec describes a server to add. The leader asks the server itself for its server id.
type MemberSpec struct {
	ID       string `json:"id"`
	RaftAddr string `json:"raft_addr"`
	HTTPAddr string `json:"http_addr"`
	Voter    bool   `json:"voter"`
}

// Digest is an order-independent hash over all keys at a revision.
type Digest struct {
	Revision    Revision `json:"revision"`
	Hash        string   `json:"hash"`
	ContentHash string   `json:"content_hash"`
	// VerifiedAt is the time at which the hash was last recomputed from disk, in RFC 3339
	// format. It is empty if that never happened.
	VerifiedAt string `json:"verified_at,omitempty"`
}

// DiskStatus reports the disk space that a node's data uses, and the free space.
type DiskStatus struct {
	DataBytes  uint64 `json:"data_bytes"`  // the data store
	WALBytes   uint64 `json:"wal_bytes"`   // its write-ahead log, which DataBytes includes
	LogBytes   uint64 `json:"log_bytes"`   // the Raft log
	OtherBytes uint64 `json:"other_bytes"` // a snapshot that is being installed, and data that was put aside
	// LiveBytes and HistoryBytes are the sizes of the current keys and of the old revisions, without overhead.
	LiveBytes    uint64 `json:"live_bytes"`
	HistoryBytes uint64 `json:"history_bytes"`
	FreeBytes    uint64 `json:"free_bytes"`
	Full         bool   `json:"full"`
	// UndoBytes is the part of HistoryBytes that is compacted for etcd's clients. The undo window or a pin keeps it.
	UndoBytes uint64 `json:"undo_bytes,omitzero"`
	// ReplacedBytes is the size of the data that restores have replaced, and that is kept for their undo.
	ReplacedBytes uint64 `json:"replaced_bytes,omitzero"`
}

// Status is the response to GET /v1/status. It describes the node that responds.
type Status struct {
	ID             string     `json:"id"`
	ServerID       string     `json:"server_id"`
	Role           string     `json:"role"`
	Term           uint64     `json:"term"`
	Leader         string     `json:"leader"`
	CommitIndex    uint64     `json:"commit_index"`
	AppliedIndex   uint64     `json:"applied_index"`
	LastLogIndex   uint64     `json:"last_log_index"`
	SnapshotIndex  uint64     `json:"snapshot_index"`
	Revision       Revision   `json:"revision"`
	OldestRevision Revision   `json:"oldest_revision"`
	Keys           uint64     `json:"keys"`
	Digest         Digest     `json:"digest"`
	Disk           DiskStatus `json:"disk"`
	Version        string     `json:"version"`
	// FeatureLevel is the cluster's feature level at this node's applied index.
	FeatureLevel uint64 `json:"feature_level"`
	UptimeS      int64  `json:"uptime_s"`
	// OldestTime is the time of OldestRevision. An undo reaches back to it. It is zero if nothing is compacted.
	OldestTime time.Time `json:"oldest_time,omitzero"`
	// Backup is zero if the cluster has no scheduled backups.
	Backup BackupState `json:"backup,omitzero"`
}

// DatabaseStats has the sizes of a database's files in bytes, and its counters since it was opened. The data store is
// opened again when the node installs a snapshot.
type DatabaseStats struct {
	LSMBytes           uint64 `json:"lsm_size"`             // tables
	ValueLogBytes      uint64 `json:"vlog_size"`            // value log
	PendingWrites      int    `json:"pending_writes"`       // writes in progress
	Reads              uint64 `json:"num_reads"`            // reads of single keys, or of log entries that were not in memory
	Writes             uint64 `json:"num_writes"`           // write transactions
	ValueLogsCollected uint64 `json:"vlog_files_collected"` // value-log files deleted
}

// StorageStats is the response to GET /badger/stats. It describes the data store and, in Log, the Raft log.
type StorageStats struct {
	DatabaseStats
	Log DatabaseStats `json:"log"`
}

// Check is one line of a readiness report. Detail gives the cause and the remedy if the
// check fails.
type Check struct {
	Name   string `json:"name"`
	OK     bool   `json:"ok"`
	Detail string `json:"detail,omitempty"`
}

// Server is a row of the Raft configuration. ID is the server's UUID.
type Server struct {
	ID    string `json:"id"`
	Addr  string `json:"addr"`
	Voter bool   `json:"voter"`
}

// MemberRecord is the replicated record of a server. It keeps the name and addresses of a
// server that is down. The records of removed servers stay, so that a removed server comes
// back only if an administrator adds it.
//
// A record that has a Number and no server is an unstarted member. The fields from Number on need feature level 3.
type MemberRecord struct {
	ServerID   string `json:"server_id"`
	ID         string `json:"id"`
	HTTPAddr   string `json:"http_addr"`
	GossipAddr string `json:"gossip_addr"`
	// Nonvoter is true if the server stays a read replica.
	Nonvoter bool `json:"nonvoter,omitempty"`
	Removed  bool `json:"removed,omitempty"`
	// Number is the id in etcd's API of a member that an operator has named. With 0 the id is NumberOf(ServerID). A new record
	// replaces any other with its Number that is not removed.
	Number uint64 `json:"number,omitempty"`
	// PeerURLs has the peer URLs as an operator gave them, separated by commas.
	PeerURLs string `json:"peer_urls,omitempty"`
	// Learner is true for a Nonvoter that was added as one of etcd's learners, until its promotion.
	Learner bool `json:"learner,omitempty"`
	// EtcdURL is where the server serves etcd's API.
	EtcdURL string `json:"etcd_url,omitempty"`
}

// ClusterHealth is the state of a cluster, as one node has collected it from the others.
type ClusterHealth struct {
	// Quorum is true if a leader has confirmed with a majority of the voters that it leads, after the request arrived.
	Quorum bool `json:"quorum"`
	// Reason gives the cause and the remedy if Quorum is false.
	Reason string `json:"reason,omitempty"`
	// Margin is nil without a quorum, and from older versions.
	Margin *Margin `json:"margin,omitempty"`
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
	// ChangesIntervalS is 0 without continuous backup. SavedAt is when the node, as the leader, last had all changes at the target.
	ChangesIntervalS int64  `json:"changes_interval_s,omitempty"`
	SavedAt          string `json:"saved_at,omitempty"`
	// Failing is set if the node leads, and the target is behind or fails its check.
	Failing bool `json:"failing,omitempty"`
	// Keys is a hash of the public keys in the node's backup-key-file, or empty.
	Keys string `json:"keys,omitempty"`
}
