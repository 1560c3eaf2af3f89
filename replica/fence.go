package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/internal/base/feature"
	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/kv"
)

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
	o.Superseded = o.Superseded && s.r.FeatureLevel() >= feature.Watches
	store := s.r.StandbyStore()
	for record, rev, _ := store.Record(); ; {
		next, err := record.Obey(rev, o)
		if errors.Is(err, pair.ErrUnfenced) {
			return pair.Receipt{Revision: rev, Unfenced: true}, nil
		}
		if next == nil {
			return pair.Receipt{Revision: rev, Retired: record.RetiredBy(o.Fence)}, err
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
	if err := r.checkClock(head.Time, time.Since(asked)); err != nil || o.Step != kv.SwitchCheck {
		return err
	}
	return r.checkDelays(ctx, back)
}

// checkDelays returns an error if the standby would hand out delayed jobs at once, because its feature level is lower.
func (r *Replica) checkDelays(ctx context.Context, standby pair.Source) error {
	if r.FeatureLevel() < feature.Delays {
		return nil
	}
	survey, err := standby.Survey(ctx)
	if err != nil || survey.Level >= feature.Delays {
		return notApplied(err)
	}
	for q, more := (kv.QueuesQuery{Limit: kv.MaxQueuesLimit}), true; more; {
		page, _, err := r.fsm.Queues(ctx, q, func(string) bool { return true })
		if err != nil {
			return notApplied(err)
		}
		for _, s := range page.Queues {
			if s.Delayed > 0 {
				return kv.NotApplied(kv.CodeConflict, "the queue %q has delayed jobs, which the standby would hand out at "+
					"once at its feature level %d; upgrade the standby, or wait until they are due", s.Name, survey.Level)
			}
			q.After = s.Name
		}
		more = page.More
	}
	return nil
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
