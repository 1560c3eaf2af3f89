package pair

// A standby that has lost its disks must follow again. If it is restored from its own backups instead, it is a new
// cluster that takes writes, behind the proxy of a source that it knows nothing of. The same restore is right if both
// sites are lost. Only the operator can tell the two cases apart.

import "github.com/settkv/sett/kv"

// OfStandbyHeader says that a standby has saved the body of a restore. It is no query parameter, because
// a node of level 4 would reject one.
const OfStandbyHeader = "Sett-Of-Standby"

// StandbyBackup marks a backup whose restore calls Record.NoteRestore.
type StandbyBackup struct{ kv.BackupFiles }

// NoteRestore applies the restore of a standby's backup, and reports whether that has changed r. A cluster that
// is part of a pair keeps its role. So does a confirmed one, or it would lose its clients at each later restore.
//
// Invariant (one writer): a cluster that continues a standby does not look healthy, and gets no clients from a proxy.
func (r *Record) NoteRestore() bool {
	changes := !r.Restored && !r.Vouched && r.Phase == kv.StandbyNone && len(r.Standbys)+len(r.Watches) == 0
	r.Restored = r.Restored || changes
	return changes
}

// Confirm applies the step kv.SwitchConfirm.
func (r *Record) Confirm() error {
	if r.Phase != kv.StandbyNone {
		return refuse("this cluster takes no writes, so it has nothing to confirm; see sett standby status")
	}
	r.Vouched = r.Vouched || r.Restored
	r.Unconfirmed, r.Restored = false, false
	return nil
}
