package replica

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

// maxStandbys bounds the standbys whose fences a record remembers.
const maxStandbys = 1000

// maxClockGap bounds the difference between the clocks of two clusters that switch.
const maxClockGap = 5 * time.Second

// Obey carries out the order of a standby that switches, for this module. It is idempotent.
func (s *Session) Obey(ctx context.Context, o pair.Order, w *kv.Trace) (pair.Receipt, error) {
	if err := s.prepareAsSource(ctx, w); err != nil {
		return pair.Receipt{}, notApplied(err)
	}
	if id := s.r.ClusterID(); id != o.Source || id == o.Fence.Standby {
		return pair.Receipt{}, kv.NotApplied(kv.CodeConflict, "the standby %q wants the source %q, but this is the "+
			"cluster %s; check the endpoints", o.Fence.Standby, o.Source, id)
	}
	if err := cmp.Or(s.r.checkWayBack(ctx, o), s.r.checkRestoredLeases(o)); err != nil {
		return pair.Receipt{}, err
	}
	store := s.r.StandbyStore()
	for record, rev, _ := store.Record(); ; {
		next, err := obey(record, rev, o)
		if errors.Is(err, pair.ErrUnfenced) {
			return pair.Receipt{Revision: rev, Unfenced: true}, nil
		}
		if next == nil {
			return pair.Receipt{Revision: rev, Retired: retiredBy(record, o.Fence)}, err
		}
		_, err = store.Change(ctx, *next)
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			return pair.Receipt{}, err
		}
		if err := store.CatchUp(ctx); err != nil {
			return pair.Receipt{}, kv.Unknown(err, "the source has lost its leader during the step %s; retry", o.Step)
		}
		record, rev, _ = store.Record()
		if err != nil && record.Version == next.Version { // no other change is the cause
			return pair.Receipt{}, err
		}
	}
}

// checkWayBack returns an error if this cluster could not follow the standby after the switch. Only the step check
// sends a request, because writes pause during the other steps.
func (r *Replica) checkWayBack(ctx context.Context, o pair.Order) error {
	if o.Step != kv.SwitchCheck && o.Step != kv.SwitchDrain {
		return nil
	}
	var head pair.Head
	asked := time.Now()
	back, err := r.cfg.OpenSource(*o.Fence.Back, o.Fence.Standby)
	if err == nil {
		defer back.Close()
		if o.Step == kv.SwitchCheck {
			head, err = back.Head(ctx)
		}
	}
	if err != nil {
		return kv.NotApplied(kv.CodeConflict, "the source must follow the standby after the switch, but its node %s "+
			"can't: %s; check the endpoints and the credentials of the way back", r.cfg.ID, kv.AsError(err).Msg)
	}
	return r.checkClock(head.Time, time.Since(asked))
}

// checkRestoredLeases rejects the check of a switch while leases of a restore are left.
//
// Invariant (one holder): the restore has dropped their claims, and a holder learns that from its failed renewal. The
// standby would renew them.
func (r *Replica) checkRestoredLeases(o pair.Order) error {
	if o.Step != kv.SwitchCheck {
		return nil
	}
	n, one, err := r.fsm.RestoredLeases()
	if err != nil || n == 0 {
		return err
	}
	return kv.NotApplied(kv.CodeConflict, "the source has restored leases, whose holders may not know that they have "+
		"lost their locks (%d, such as %s); wait until they expire, or revoke them with their keys", n, one)
}

// checkClock returns an error if a switch would change the time that keys, jobs and tokens have left. theirs is a
// reading of the standby's clock that is at most age old, or zero.
func (r *Replica) checkClock(theirs time.Time, age time.Duration) error {
	now, ok := r.fsm.TimeOfDay()
	if ahead := theirs.Sub(now); !ok || theirs.IsZero() || ahead <= maxClockGap && ahead >= -maxClockGap-age {
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "the standby's clock shows %s and the source's %s, so keys and jobs would "+
		"expire at the wrong time; correct the clocks", theirs.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}

func retiredBy(r pair.Record, f pair.Fence) bool {
	return r.IsStandby() && r.SourceID == f.Standby && r.Fences[f.Standby] == f.Number
}

// obey returns the record that must replace r, which is that of revision rev. It returns nil if o changes nothing.
//
// Invariant (one writer): each fence is raised at most once, and never after its abort. So a late or repeated order
// changes nothing, however often the direction has turned since.
func obey(r pair.Record, rev kv.Revision, o pair.Order) (*pair.Record, error) {
	f := o.Fence
	own := r.Phase == kv.StandbyFenced && r.Fence.Standby == f.Standby
	raised := own && r.Fence.Number == f.Number
	newest, known := r.Fences[f.Standby]
	seen, full := known && f.Number <= newest, !known && len(r.Fences) >= maxStandbys
	reject := func(format string, args ...any) (*pair.Record, error) {
		return nil, kv.NotApplied(kv.CodeConflict, format, args...)
	}
	switch o.Step {
	case kv.SwitchAbort:
		if own && r.Fence.Number <= f.Number {
			r = pair.Record{Version: r.Version, Fences: r.Fences}
		} else if seen || full {
			return nil, nil
		}
	case kv.SwitchPromote:
		switch {
		case retiredBy(r, f):
			return nil, nil
		case !raised:
			return nil, pair.ErrUnfenced
		case rev != o.Final:
			return reject("the source is at revision %d, but the standby at %d; abort the switch", rev, o.Final)
		}
		r.Phase = kv.StandbyFollowing
		r.Copied, r.Final = true, rev
	default:
		switch {
		case raised && o.Step != kv.SwitchCheck: // a clone of the standby would check, and then raise the same fence
			return nil, nil
		case r.Phase == kv.StandbyFenced:
			return reject("the source is fenced for a switch to the cluster %s; finish or abort that one", r.Fence.Standby)
		case r.IsStandby():
			return reject("the source is itself a standby of the cluster %s, so it has no writes to hand over", r.SourceID)
		case full:
			return reject("%d other standbys have tried to switch with the source, which remembers no more", maxStandbys)
		case o.Step == kv.SwitchCheck:
			return nil, nil
		case seen:
			return nil, pair.ErrUnfenced
		}
		r = pair.Record{
			Version: r.Version, Phase: kv.StandbyFenced, Source: *f.Back, SourceID: f.Standby,
			Fence: pair.Fence{Standby: f.Standby, Number: f.Number}, Fences: r.Fences,
		}
	}
	fences := map[string]uint64{} // readers share the old map
	maps.Copy(fences, r.Fences)
	fences[f.Standby] = max(newest, f.Number)
	r.Fences = fences
	return &r, nil
}
