package kv

import "time"

// BackupState says how far the backup target can restore the cluster. The leader checks that. Other nodes report the
// result of its last check that found something new.
type BackupState struct {
	// RestorableRevision was the newest revision at RestorableTime. Both are zero unless a restore is known to work.
	RestorableRevision Revision  `json:"restorable_revision,omitzero"`
	RestorableTime     time.Time `json:"restorable_time,omitzero"`
	// Scheduled is true if the cluster or this node has a backup target.
	Scheduled bool `json:"scheduled"`
	Encrypted bool `json:"encrypted"`
	// Checks counts the checks of the target that this node has finished since its start, including failed ones.
	Checks uint64 `json:"checks"`
	// Warning describes a problem that needs an operator. Notice describes one that was repaired in the last hour.
	Warning string `json:"warning,omitzero"`
	Notice  string `json:"notice,omitzero"`
}

// SavedBackup is a verified full backup at the backup target.
type SavedBackup struct {
	File     string   `json:"file"`
	Revision Revision `json:"revision"`
}
