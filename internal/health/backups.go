package health

import (
	"cmp"
	"strconv"
	"time"

	"github.com/settkv/sett/kv"
)

// Backups has the facts of one node about the scheduled backups.
type Backups struct {
	ID string
	// ClusterTarget is the target that the cluster has recorded. HasTarget is set if this node has one.
	ClusterTarget string
	HasTarget     bool
	// InData is set if this node's target lies in its data directory.
	InData bool
	// OtherKeys is set if the cluster has recorded public keys, and this node has none or others.
	OtherKeys bool
	// Failure is why this node, as the leader, can't save or restore. SavedAt is as in kv.BackupStatus.
	Failure, SavedAt string
	// Unshared is why this node does not see the files of the leader.
	Unshared string
	// Weakened is when the cluster lost its target or its keys. It is zero unless that is recent and this node leads.
	Weakened time.Time
}

// OfBackups returns the findings about a node's backups, the most urgent first.
func OfBackups(b Backups) (list []kv.Finding) {
	if b.Failure != "" {
		list = append(list, targetFails.Of(b.ID, cmp.Or(b.SavedAt, "its start"), b.Failure))
	}
	if b.InData {
		list = append(list, targetInData.Of(b.ID))
	}
	switch {
	case b.ClusterTarget != "" && !b.HasTarget:
		return append(list, lacksTarget.Of(b.ID, strconv.Quote(b.ClusterTarget)))
	case b.OtherKeys:
		return append(list, otherKeys.Of(b.ID))
	case b.Unshared != "":
		return append(list, unshared.Of(b.ID, b.Unshared))
	case b.Weakened.IsZero():
		return list
	case b.ClusterTarget == "":
		return append(list, backupsEnded.Of(b.ID, timestamp(b.Weakened)))
	}
	return append(list, encryptionEnded.Of(b.ID, timestamp(b.Weakened)))
}
