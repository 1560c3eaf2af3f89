package command

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Backups is the cluster's record of its scheduled backups, and the body of KindBackups. It has no secret.
type Backups struct {
	// Version counts the changes. A command takes effect only if it has the next one.
	Version uint64 `json:"version"`
	// Target is the backup-target of the node that saved last, or "" if the cluster has none.
	Target string `json:"target,omitzero"`
	// Keys has the public keys to which all nodes encrypt, one a line.
	Keys string `json:"keys,omitzero"`
	// Weakened is the cluster time at which the target or the keys ended.
	Weakened time.Time `json:"weakened,omitzero"`
	// Checked is zero unless the target passed its last check.
	Checked CheckedChain `json:"checked,omitzero"`
}

// CheckedChain is a chain that restores Revision, which was the newest one at the cluster time Time.
type CheckedChain struct {
	Full     string      `json:"full"`
	Revision kv.Revision `json:"revision"`
	Time     time.Time   `json:"time"`
}
