package pair

import (
	"maps"

	"github.com/settkv/sett/kv"
)

// maxStandbys bounds the standbys whose fences a record remembers.
const maxStandbys = 1000

// RetiredBy reports whether the switch f has made this cluster a standby.
func (r Record) RetiredBy(f Fence) bool {
	return r.IsStandby() && r.SourceID == f.Standby && r.Fences[f.Standby] == f.Number
}

// Obey returns the record that must replace r, which is that of revision rev. It returns nil if o changes nothing.
//
// Invariant (one writer): each fence is raised at most once, and never after its abort. So a late or repeated order
// changes nothing, however often the direction has turned since.
func (r Record) Obey(rev kv.Revision, o Order) (*Record, error) {
	f := o.Fence
	own := r.Phase == kv.StandbyFenced && r.Fence.Standby == f.Standby
	raised := own && r.Fence.Number == f.Number
	newest, known := r.Fences[f.Standby]
	seen, full := known && f.Number <= newest, !known && len(r.Fences) >= maxStandbys
	reject := func(format string, args ...any) (*Record, error) {
		return nil, refuse(format, args...)
	}
	switch o.Step {
	case kv.SwitchAbort:
		if own && r.Fence.Number <= f.Number {
			r = r.unpaired()
		} else if seen || full {
			return nil, nil
		}
	case kv.SwitchPromote:
		switch {
		case r.RetiredBy(f):
			return nil, nil
		case !raised:
			return nil, ErrUnfenced
		case rev != o.Final:
			return reject("the source is at revision %d, but the standby at %d; abort the switch", rev, o.Final)
		}
		r.Phase = kv.StandbyFollowing
		r.Copied, r.Final = true, rev
	default:
		switch {
		case raised && o.Superseded && !r.LockedOut:
			r.LockedOut = true
			return &r, nil
		case raised && o.Step != kv.SwitchCheck: // a clone of the standby would check, and then raise the same fence
			return nil, nil
		case r.Phase == kv.StandbyFenced:
			return reject("the source is fenced for a switch to the cluster %s; finish or abort that one", r.Fence.Standby)
		case r.IsStandby():
			return reject("the source is itself a standby of the cluster %s, so it has no writes to hand over", r.SourceID)
		case r.Restored && !o.Superseded: // the switch would end the finding
			return reject("the source was restored from the backup of a standby; see sett standby status there")
		case full:
			return reject("%d other standbys have tried to switch with the source, which remembers no more", maxStandbys)
		case o.Step == kv.SwitchCheck:
			return nil, nil
		case seen:
			return nil, ErrUnfenced
		}
		r = r.unpaired()
		r.Phase, r.Fence = kv.StandbyFenced, Fence{Standby: f.Standby, Number: f.Number}
		r.Source, r.SourceID = *f.Back, f.Standby
		r.LockedOut = o.Superseded // this cluster may be unable to reach the other one, and see it for itself
	}
	r.noteFence(f.Standby, f.Number)
	return &r, nil
}

// noteFence keeps the fences of a standby up to that number from being raised.
func (r *Record) noteFence(standby string, number uint64) {
	fences := map[string]uint64{} // readers share the old map
	maps.Copy(fences, r.Fences)
	fences[standby] = max(fences[standby], number)
	r.Fences = fences
}
