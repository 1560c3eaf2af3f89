package finding

import (
	"cmp"
	"fmt"
	"time"

	"github.com/settkv/sett/kv"
)

const (
	checkTarget = "check the space, the credentials and the network of backup-target, and run sett backup meanwhile"
	sameTarget  = "set backup-target on all nodes, or on none"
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
	add := func(code kv.FindingCode, message, remedy string) {
		list = append(list, New(code, b.ID, message, remedy))
	}
	if b.Failure != "" {
		add(BackupAtRisk, fmt.Sprintf("%s has saved no changes at the backup target since %s; %s",
			b.ID, cmp.Or(b.SavedAt, "its start"), b.Failure), checkTarget)
	}
	if b.InData {
		add(BackupAtRisk, b.ID+"'s backup-target lies in its data directory, so the backups would be lost with the data",
			"move it to a place outside the machine")
	}
	switch {
	case b.ClusterTarget != "" && !b.HasTarget:
		add(BackupDiffers, fmt.Sprintf("the cluster has the backup target %q, but %s has none, so nothing is saved "+
			"while it leads", b.ClusterTarget, b.ID), sameTarget)
	case b.OtherKeys:
		add(BackupDiffers, b.ID+"'s backup-key-file is missing or differs from the cluster's keys, to which the backups "+
			"stay encrypted", "give all nodes the same backup-key-file")
	case b.Unshared != "":
		add(BackupDiffers, b.ID+": "+b.Unshared, "give all nodes the same bucket or network directory")
	case b.Weakened.IsZero():
	case b.ClusterTarget == "":
		add(BackupWeakened, "scheduled backups ended at "+timestamp(b.Weakened)+
			", because no node has a backup-target any more", "set it again, unless that was intended")
	default:
		add(BackupWeakened, "backups are not encrypted since "+timestamp(b.Weakened)+
			", because no node has a backup-key-file any more", "set it again, unless that was intended")
	}
	return list
}
