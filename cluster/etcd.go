package cluster

import (
	"github.com/settkv/sett/cluster/formation"
	"github.com/settkv/sett/kv"
)

// IfMajorityIsLost is the remedy for a takeover that lacks the data of a majority of etcd's members.
const IfMajorityIsLost = formation.IfMajorityIsLost

// EtcdData says how far the data reaches that etcd has left in a node's data directory. Indexes and terms are those of etcd's log.
type EtcdData struct {
	Cluster uint64 `json:"cluster"`
	// Fenced is true once etcd can never run on this data again.
	Fenced bool `json:"fenced,omitempty"`
	// Member is the node's id in etcd. Voters has the ids of all voters in its files.
	Member uint64   `json:"member"`
	Voters []uint64 `json:"voters"`
	// Revision is that of the node's data, and StoredRevision that of etcd's database without the log.
	Revision       kv.Revision `json:"revision,omitempty"`
	StoredRevision kv.Revision `json:"stored_revision,omitempty"`
	// Checksum covers all of the data. Checksums has those of the keys at some revisions.
	Checksum  uint64                 `json:"checksum,omitempty"`
	Checksums map[kv.Revision]uint64 `json:"checksums,omitempty"`
	// Corrupt has the members for which etcd has raised the alarm CORRUPT. 0 stands for an unknown one.
	Corrupt []uint64 `json:"corrupt,omitempty"`
	// Applied is the last entry in the node's data, which is etcd's database with the log applied.
	Applied     uint64 `json:"applied"`
	AppliedTerm uint64 `json:"applied_term"`
	// Last is the last entry in the log. No entry after LastWrite changes data or members.
	Last      uint64 `json:"last"`
	LastTerm  uint64 `json:"last_term"`
	LastWrite uint64 `json:"last_write"`
}
