package kv

import "time"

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
	// Standby is zero in a cluster that takes writes.
	Standby StandbyState `json:"standby,omitzero"`
	// NeedsCertificate is set if the node serves no client without a certificate.
	NeedsCertificate bool `json:"needs_certificate,omitzero"`
	// Secure is set if the node has the setting secure.
	Secure bool `json:"secure,omitzero"`
	// Features is nil from older versions.
	Features *NodeFeatures `json:"features,omitzero"`
	// ErasedRevision is that of the last compaction with Compaction.Erased, or 0.
	ErasedRevision Revision `json:"erased_revision,omitzero"`
	// Discovery is nil from older versions.
	Discovery *Discovery `json:"discovery,omitempty"`
	// Findings has those that the node knows by itself, the gravest first. It is nil from older versions. It is a
	// pointer, so that a Status stays comparable.
	Findings *[]Finding `json:"findings,omitzero"`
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
	// Finding is the code of the finding that Detail describes, if there is one. A check can pass with a finding.
	Finding FindingCode `json:"finding,omitempty"`
}

// Names of checks.
const (
	// CheckServing fails on a node that has a leader, but can serve no linearizable read. It appears only then.
	CheckServing = "serving"
	// CheckQuorum passes if a majority of the voters confirms a leader that can commit. It runs only on request.
	CheckQuorum = "quorum"
)

// ClusterHealth is the state of a cluster, as one node has collected it from the others.
type ClusterHealth struct {
	// Quorum is true if a leader has confirmed with a majority of the voters that it leads, after the request arrived.
	// The leader must also be able to commit.
	Quorum bool `json:"quorum"`
	// Reason gives the cause and the remedy if Quorum is false.
	Reason string `json:"reason,omitempty"`
	// Margin is nil without a quorum, and from older versions.
	Margin *Margin `json:"margin,omitempty"`
	// Nodes has a report for each member.
	Nodes []NodeReport `json:"nodes"`
	// Findings has those of the cluster and of all members, the gravest first. It is nil from older versions.
	Findings []Finding `json:"findings,omitzero"`
}

// NodeReport is a member's response to the node that collects a ClusterHealth.
type NodeReport struct {
	ID       string `json:"id"`
	ServerID string `json:"server_id"`
	// Responded is true if the member responded. Otherwise Problem gives the cause and the remedy.
	Responded bool   `json:"responded"`
	Problem   string `json:"problem,omitempty"`
	// Remedy is the last part of Problem. It is empty from older versions.
	Remedy string `json:"remedy,omitempty"`
	// Finding is Problem as a finding. Only the collecting node has it, and sends it in ClusterHealth.Findings.
	Finding Finding `json:"-"`
	// OtherCluster is the id of the cluster of the node at the member's address, if that is another cluster.
	OtherCluster string `json:"other_cluster,omitempty"`
	// Seceded is true if that node has this member's name or server id, and knows a leader.
	Seceded bool `json:"seceded,omitzero"`
	// Unreached has the server ids of the voters that did not respond to this voter. Older versions report none.
	Unreached []string `json:"unreached,omitempty"`
	// TimedOut has those of them whose test has only run out of time.
	TimedOut []string `json:"timed_out,omitempty"`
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
