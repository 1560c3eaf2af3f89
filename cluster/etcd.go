package cluster

import (
	"fmt"

	"github.com/settkv/sett/internal/base/etcdadvice"
	"github.com/settkv/sett/kv"
)

// IfMajorityIsLost is the remedy for a takeover that lacks the data of a majority of etcd's members.
const IfMajorityIsLost = etcdadvice.IfMajorityIsLost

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

// takingOver reports whether this node continues a cluster of etcd, and serves no clients yet.
func (c *Cluster) takingOver() bool { return c.cfg.TakingOver != nil && c.cfg.TakingOver() }

// etcdMember returns this node's id in etcd while it takes over, and otherwise 0.
func (c *Cluster) etcdMember() uint64 {
	if !c.takingOver() {
		return 0
	}
	return c.cfg.EtcdMember
}

// removedFromEtcd continues a sentence about a node with the files of a member that the cluster does not have.
func removedFromEtcd(member uint64) string {
	return fmt.Sprintf("has etcd's files of the member %x, which was removed or belongs to another cluster. Keep the files until you have checked that "+
		"the running cluster has your data: members without files may have formed an empty one. To join it, move everything out of the data directory", member)
}
