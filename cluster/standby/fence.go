package standby

// Two clusters must never both take writes, and an order between them can be lost, repeated or late. So a standby
// numbers each attempt to switch, and the source stores the number with its fence.
//
// For example, west raises fence 7 at east, gets no response, and aborts. If the first order arrives after the abort,
// east knows that fence 7 has ended, and keeps taking writes. role.Record.HandleFence decides that. This file checks
// what the record can't know, and stores the decision.

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/fsm/role"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// maxClockGap bounds the difference between the clocks of two clusters that switch.
const maxClockGap = 5 * time.Second

// HandleFence carries out the order of a standby that switches. It is idempotent, and needs kv.PermissionAuth.
func (s *Service) HandleFence(
	ctx context.Context, caller *replica.Session, o role.Order, w *request.Trace,
) (role.Receipt, error) {
	if err := caller.PrepareAsSource(ctx, w); err != nil {
		e := *kv.AsError(err)
		e.Outcome = kv.OutcomeNotApplied
		return role.Receipt{}, &e
	}
	if id := s.node.Replica.ClusterID(); id != o.Source || id == o.Fence.Standby {
		return role.Receipt{}, kv.NotApplied(kv.CodeConflict, "the standby %q wants the source %q, but this is the "+
			"cluster %s; check the endpoints", o.Fence.Standby, o.Source, id)
	}
	if o.Step == kv.SwitchCheck { // the standby sends one before each drain, and writes pause during the other steps
		if err := cmp.Or(s.checkWayBack(ctx, o), s.checkRestoredLeases()); err != nil {
			return role.Receipt{}, err
		}
	}
	store := s.Follower.store
	for record, rev, _ := store.Record(); ; {
		next, err := record.HandleFence(rev, o)
		if errors.Is(err, role.ErrUnfenced) {
			return role.Receipt{Revision: rev, Unfenced: true}, nil
		}
		if next == nil {
			return role.Receipt{Revision: rev, Retired: record.RetiredBy(o.Fence)}, err
		}
		err = store.Change(ctx, *next)
		if err != nil && !errors.Is(err, kv.ErrConflict) {
			return role.Receipt{}, err
		}
		if err := store.CatchUp(ctx); err != nil {
			return role.Receipt{}, kv.Unknown(err, "the source has lost its leader during the step %s; retry", o.Step)
		}
		record, rev, _ = store.Record()
		if err != nil && record.Version == next.Version { // no other change is the cause
			return role.Receipt{}, err
		}
	}
}

// checkWayBack returns an error if this cluster could not follow the standby after the switch.
func (s *Service) checkWayBack(ctx context.Context, o role.Order) error {
	var head role.Head
	asked := time.Now()
	back, err := s.Follower.cfg.Open(*o.Fence.Back, o.Fence.Standby)
	if err == nil {
		defer back.Close()
		head, err = back.Head(ctx)
	}
	if err != nil {
		return kv.NotApplied(kv.CodeConflict, "the source must follow the standby after the switch, but its node %s "+
			"can't: %s; check the endpoints and the credentials of the way back", s.node.ID, kv.AsError(err).Msg)
	}
	return s.checkClock(head.Time, time.Since(asked))
}

// checkRestoredLeases rejects the check of a switch while leases of a restore are left.
//
// Invariant (one holder): the restore has dropped their claims, and a holder learns that from its failed renewal. The
// standby would renew them.
func (s *Service) checkRestoredLeases() error {
	n, one, err := s.node.FSM.RestoredLeases()
	if err != nil || n == 0 {
		return err
	}
	return kv.NotApplied(kv.CodeConflict, "the source has restored leases, whose holders may not know that they have "+
		"lost their locks (%d, such as %s); wait until they expire, or revoke them with their keys", n, one)
}

// checkClock returns an error if a switch would change the time that keys, jobs and tokens have left. theirs is a
// reading of the standby's clock that is at most age old, or zero.
func (s *Service) checkClock(theirs time.Time, age time.Duration) error {
	now, ok := s.node.FSM.TimeOfDay()
	if ahead := theirs.Sub(now); !ok || theirs.IsZero() || ahead <= maxClockGap && ahead >= -maxClockGap-age {
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "the standby's clock shows %s and the source's %s, so keys and jobs would "+
		"expire at the wrong time; correct the clocks", theirs.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
}
