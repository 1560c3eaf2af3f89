package role

// A proxy sends clients to each cluster that passes /readyz?active. A standby that has lost its disks, and is restored
// from its own backups, takes writes beside a source that it knows nothing of. So the probe needs a bit of the record,
// which no backup has.

import "github.com/settkv/sett/kv"

// SettleActive sets Active after a change from the record old.
//
// Invariant (active by consent): a cluster becomes active only by its first standby, by taking over a copy's writes, or
// by an operator's forced switch.
func (r *Record) SettleActive(old Record, forced bool) {
	takesOver := old.Phase == kv.StandbyFenced || old.IsStandby() && old.Copied
	chosen := old.Phase == kv.StandbyNone && (forced || len(old.Standbys) == 0 && len(r.Standbys) > 0)
	r.Active = r.Phase == kv.StandbyNone && (old.Active || takesOver || chosen)
}
