package kv

import (
	"slices"
	"time"
)

// Restores is the response to GET /v1/cluster/restores. No compaction changes it.
type Restores struct {
	// Last is zero if the cluster has never replaced all its data.
	Last LastRestore `json:"last,omitzero"`
	// InFlight is set while the cluster loads a backup, to which it may still switch.
	InFlight bool `json:"in_flight"`
	// LastUndo is the newest revision that an undo has made at feature level 5 or above, or 0. If it is above
	// Last.Revision, the undo may have taken that restore back.
	LastUndo Revision `json:"last_undo"`
	RollingRecord
}

// LastRestore describes the newest restore of all data.
type LastRestore struct {
	Revision Revision `json:"revision"`
	Keys     uint64   `json:"keys"`
	SHA256   string   `json:"sha256"` // that of Restored, in hexadecimal
	// Origin is zero if it is unknown, as below feature level 5.
	Origin RestoreOrigin `json:"origin,omitzero"`
}

// RestoreOrigin names the cluster that has made a restored backup, and the revision that the data had there.
type RestoreOrigin struct {
	ClusterID string   `json:"cluster_id"`
	Revision  Revision `json:"revision"`
}

// RollingRecord is the cluster's record of a rolling restore. The command sett snapshot rolling-restore writes it, and
// no node acts on it.
type RollingRecord struct {
	// Version rises by one with each change.
	Version uint64 `json:"version"`
	// Rolling is nil unless a rolling restore is unfinished.
	Rolling *RollingRestore `json:"rolling,omitempty"`
}

// RollingRestore is the progress of a rolling restore.
type RollingRestore struct {
	// Runner is a random id. It changes when another machine takes the work over.
	Runner string    `json:"runner"`
	Backup string    `json:"backup"` // a name for messages
	Began  time.Time `json:"began"`
	// Base is the revision of the cluster's last restore, or 0. Until Restored is set, that is the one before this one.
	Base Revision `json:"base"`
	// Undo is Restores.LastUndo from before the restore.
	Undo     Revision `json:"undo"`
	Restored bool     `json:"restored"`
	// Done names the nodes that have their new disk, and Left has the others in order.
	Done []string        `json:"done,omitempty"`
	Left []RollingServer `json:"left,omitempty"`
	// Step is the progress of Left[0].
	Step RollingStep `json:"step"`
}

// RollingServer is a member as it was before a rolling restore. With an empty disk, the node gets another ServerID.
type RollingServer struct {
	ID       string `json:"id"`
	ServerID string `json:"server_id"`
	Voter    bool   `json:"voter"`
}

// RollingStep is the progress of one node in a rolling restore.
type RollingStep string

// The steps, in order.
const (
	RollingUntouched RollingStep = ""
	RollingRemoving  RollingStep = "removing" // the server may be removed, and its disk erased
	RollingReplaced  RollingStep = "replaced" // the node was started with an empty disk
)

// Check rejects an invalid record.
func (r RollingRecord) Check() error {
	if r.Version == 0 {
		return Errorf(CodeInvalidArgument, "version is missing; it must be one above the cluster's")
	}
	if r.Rolling == nil {
		return nil
	}
	if !slices.Contains([]RollingStep{RollingUntouched, RollingRemoving, RollingReplaced}, r.Rolling.Step) {
		return Errorf(CodeInvalidArgument, "step must be empty, removing or replaced")
	}
	for _, s := range r.Rolling.Left { // the id becomes an argument of the operator's command
		if err := CheckMemberID(s.ID); err != nil {
			return err
		}
	}
	return nil
}
