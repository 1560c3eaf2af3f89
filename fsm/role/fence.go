package role

import (
	"maps"

	"github.com/settkv/sett/kv"
)

// RetiredBy reports whether the switch f has made this cluster a standby.
func (r Record) RetiredBy(f Fence) bool {
	return r.IsStandby() && r.SourceID == f.Standby && r.Fences[f.Standby] == f.Number
}

// HandleFence returns the record that must replace r, which is that of revision rev. It returns nil if o changes
// nothing.
//
// Invariant (one writer): each fence is raised at most once, and never after its abort. So a late or repeated order
// changes nothing, however often the direction has turned since.
func (r Record) HandleFence(rev kv.Revision, o Order) (*Record, error) {
	f := o.Fence
	own := r.Phase == kv.StandbyFenced && r.Fence.Standby == f.Standby
	raised := own && r.Fence.Number == f.Number
	newest, known := r.Fences[f.Standby]
	seen := known && f.Number <= newest
	switch o.Step {
	case StepReplace:
		return r.replaceStandby(f.Standby)
	case kv.SwitchAbort:
		if own && r.Fence.Number <= f.Number {
			r = r.unpaired()
		} else if seen {
			return nil, nil
		}
	case kv.SwitchPromote:
		switch {
		case r.RetiredBy(f):
			return nil, nil
		case !raised:
			return nil, ErrUnfenced
		case rev != o.Final:
			return nil, refuse("the source is at revision %d, but the standby at %d; abort the switch", rev, o.Final)
		}
		r.Phase, r.Standbys = kv.StandbyFollowing, nil
		r.Copied, r.Final = true, rev
	default:
		switch {
		case raised && o.Step != kv.SwitchCheck: // a clone of the standby would check, and then raise the same fence
			return nil, nil
		case r.Phase == kv.StandbyFenced:
			return nil, refuse("the source is fenced for a switch to the cluster %s; finish or abort it", r.Fence.Standby)
		case r.IsStandby():
			return nil, refuse("the source is itself a standby of the cluster %s, so it has no writes to hand over", r.SourceID)
		case o.Step == kv.SwitchCheck:
			return nil, nil
		case seen:
			return nil, ErrUnfenced
		}
		r = r.unpaired()
		r.Phase, r.Fence = kv.StandbyFenced, Fence{Standby: f.Standby, Number: f.Number}
		r.Source, r.SourceID = *f.Back, f.Standby
		r.LockedOut = f.Superseded // this cluster may be unable to reach the other one, and see it for itself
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
