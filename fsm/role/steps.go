package role

import (
	"errors"
	"slices"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// nextPhases lists the other phases that may follow each one.
var nextPhases = map[kv.StandbyPhase][]kv.StandbyPhase{
	kv.StandbyNone:      {kv.StandbyFollowing, kv.StandbyFenced},
	kv.StandbyFollowing: {kv.StandbyDraining},
	kv.StandbyDraining:  {kv.StandbyDrained, kv.StandbyAborting},
	kv.StandbyDrained:   {kv.StandbyPromoting, kv.StandbyAborting, kv.StandbyDraining},
	kv.StandbyPromoting: {kv.StandbyNone, kv.StandbyAborting},
	kv.StandbyAborting:  {kv.StandbyFollowing, kv.StandbyPromoting}, // the source may have retired already
	kv.StandbyFenced:    {kv.StandbyNone, kv.StandbyFollowing},
}

func refuse(format string, args ...any) error { return kv.NotApplied(kv.CodeConflict, format, args...) }

// LeadsTo reports whether a step other than a forced switch can change r's phase to next.
func (r Record) LeadsTo(next kv.StandbyPhase) bool {
	return next == r.Phase || slices.Contains(nextPhases[r.Phase], next)
}

// Switching reports whether a switch has begun, and is neither complete nor being aborted.
func (r Record) Switching() bool {
	return r.Phase == kv.StandbyDraining || r.Phase == kv.StandbyDrained || r.Phase == kv.StandbyPromoting
}

// SameAttempt reports whether both records have the same fence.
func (r Record) SameAttempt(o Record) bool {
	return r.Fence.Standby == o.Fence.Standby && r.Fence.Number == o.Fence.Number
}

// NextFence returns the fence of an attempt that the cluster self begins at r. Versions never repeat, so neither do
// fences.
func (r Record) NextFence(self string, back *kv.StandbySource) Fence {
	return Fence{Standby: self, Number: r.Version + 1, Back: back}
}

// Begin begins the switch f, which was checked at the record checked. It reports false if another request was faster.
func (r *Record) Begin(checked Record, f Fence) bool {
	if r.Phase != kv.StandbyFollowing || !r.SameAttempt(checked) {
		return false
	}
	r.Phase, r.Fence = kv.StandbyDraining, f
	r.Final = 0
	return true
}

// AskPromotion applies the step kv.SwitchPromote.
func (r *Record) AskPromotion() error {
	switch {
	case r.Phase == kv.StandbyDrained:
		r.Phase = kv.StandbyPromoting
	case r.Phase == kv.StandbyDraining || r.Phase == kv.StandbyFollowing && r.Failure == "":
		return refuse("the standby is %s, and only a drained one can be promoted: begin the switch again", r.Phase)
	}
	return nil
}

// AskAbort applies the step kv.SwitchAbort at the cluster self.
func (r *Record) AskAbort(self string) {
	if r.Switching() {
		r.Phase = kv.StandbyAborting
	} else if r.Phase == kv.StandbyFollowing { // this ends a drain whose command was killed during its checks
		r.Fence = r.NextFence(self, nil)
	}
}

// Fail aborts the switch of the record at, unless that has ended.
func (r *Record) Fail(at Record, cause string) {
	if r.Switching() && r.SameAttempt(at) {
		r.Phase, r.Failure = kv.StandbyAborting, cause
	}
}

// EndAbort applies the result of Source.Unfence, which is nil or ErrRetired. If the source has retired already, only
// the rest of the switch leaves a writable cluster.
func (r *Record) EndAbort(result error) {
	if errors.Is(result, ErrRetired) {
		r.Phase, r.Failure = kv.StandbyPromoting, ""
	} else {
		r.Phase, r.Final = kv.StandbyFollowing, 0
	}
}

// Promotion has the facts that a leader in the phase promoting knows besides the record.
type Promotion struct {
	// Awaited is set while a request for the promotion waits.
	Awaited bool
	// Blind is set if etcd may have run unobserved since the drain.
	Blind bool
}

// RetireAt returns the revision for Source.Retire. Without a waiting request, a source of Sett gets 0. No store is at
// that revision, so the order only finds out whether an earlier one has succeeded.
func (r Record) RetireAt(p Promotion) kv.Revision {
	if r.Source.Kind == kv.SourceSett && !p.Awaited {
		return 0
	}
	return r.Final
}

// CheckPromotion returns nil if the standby may take writes after that result of Source.Retire.
//
// Invariant (one writer): the source has retired at the drained revision. Sett does that for good. A stopped etcd may
// only be restarting, so it counts only while an operator's request waits.
func (r Record) CheckPromotion(p Promotion, retired error) error {
	switch {
	case errors.Is(retired, ErrUnfenced), retired == nil && r.Source.Kind == kv.SourceSett:
	case !p.Awaited:
		return refuse("no command waits for the switch: %s", health.SwitchUnfinished.Of("").Remedy)
	case retired == nil && p.Blind:
		return refuse("etcd has stopped while the standby could not watch it, and may have taken writes: start etcd, " +
			"and run sett standby switch again; or give --force, if nobody has disarmed its alarm")
	}
	return retired
}

// Promote ends a planned switch. A source of Sett has become the standby.
func (r *Record) Promote() {
	r.Phase = kv.StandbyNone
	if r.Source.Kind == kv.SourceSett {
		r.Standbys = []Standby{{ID: r.SourceID}}
	}
}

// Rejoin takes the old site self at revision rev one phase closer to following the source of q, where it sees s. A
// site that takes writes is fenced first. The copy of that cluster then replaces its data.
func (r *Record) Rejoin(self string, rev kv.Revision, q FollowRequest, s Sight) error {
	switch {
	case !r.MayRejoin(s.ID):
		return refuse("the role of this cluster has changed meanwhile; see sett standby status")
	case !r.watches(s.ID) && s.Partner != self && s.Partner != r.SourceID:
		return refuse("the cluster %s has fenced this one, but the endpoints lead to the unrelated cluster %s: "+
			"correct them, or follow that source with a new, empty cluster", r.SourceID, s.ID)
	case s.Phase != kv.StandbyNone:
		return refuse("the cluster at those endpoints is %s, and takes no writes; see sett standby status there", s.Phase)
	case s.Revision < rev:
		return refuse("this cluster is at revision %d, and the other one at %d. Revisions can't fall: save a backup, "+
			"stop this cluster, and follow with a new, empty one", rev, s.Revision)
	case !q.Discard:
		return refuse("this cluster may have writes that the other one lacks: %s", AwaitsMerge.Finding().Remedy)
	}
	fenced := r.Phase == kv.StandbyFenced
	*r = r.unpaired()
	r.Phase, r.Standbys = kv.StandbyFenced, nil
	r.Source, r.SourceID = q.Source, s.ID
	if fenced {
		r.Phase, r.Final = kv.StandbyFollowing, rev
		r.Copied, r.Recopy = true, true
	}
	return nil
}

// MayRejoin reports whether r is that of an old site which may give way to the cluster id.
func (r Record) MayRejoin(id string) bool {
	return r.Phase == kv.StandbyFenced || r.Phase == kv.StandbyNone && r.watches(id)
}

// unpaired returns the parts of r that outlast a pair.
func (r Record) unpaired() Record {
	return Record{Version: r.Version, Fences: r.Fences, Watches: r.Watches, Standbys: r.Standbys}
}
