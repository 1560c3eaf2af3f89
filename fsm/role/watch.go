package role

// A cluster that takes the writes watches the other side's addresses, however it took them. For example,
// west is forced while east has no power. When east starts again, west raises the same fence there as a switch does.
// East remembers the fence's number, so a fence that an operator has lifted is never raised again.

import (
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// maxWatches bounds the old sides of a cluster. One more replaces the oldest.
const maxWatches = 8

// Watch describes an old side.
type Watch struct {
	ID     string           `json:"id"`
	Source kv.StandbySource `json:"source"`
	Since  time.Time        `json:"since"`
	// Fence is the number of the fence to raise there. It is 0 if the old side is only reported.
	Fence uint64 `json:"fence,omitzero"`
}

// Sight describes the server at one endpoint.
type Sight struct {
	// Alive is also set for a member that has no quorum, or that Rejects the credentials or the handshake.
	Alive, Rejects bool
	// ID is that of its cluster. It is empty if the server does not reveal its role.
	ID string
	// Only Sett has a Phase and a Revision. Partner is the cluster that it follows, or that has fenced it.
	Phase    kv.StandbyPhase
	Partner  string
	Revision kv.Revision
	// Failing is the id of its cluster if it responds with an error, for example because it has no quorum.
	Failing string
	// Hangs is set if it accepts the connection and stays silent, as a paused process does. It is not Alive then.
	Hangs bool
}

// MayForce reports whether the cluster self may be forced beside s. A proxy may lead to self already, and of two
// standbys that follow each other neither writes. Any other id counts, because a recovery gives the source a new one.
func (r Record) MayForce(self string, s Sight) bool {
	circle := r.Phase == kv.StandbyFollowing && s.Phase == kv.StandbyFollowing && s.Partner == self
	return !s.Alive || s.ID == self || circle
}

// FencesOnReturn reports whether a forced switch at r fences the other side later. A cluster that lifts its own fence
// does not, or the two would fence each other. Sett does not fight the operator of etcd.
func (r Record) FencesOnReturn() bool {
	return r.IsStandby() && r.Copied && r.Source.Kind == kv.SourceSett
}

// WatchOther adds a watch of the other side, before the cluster leaves its phase to take the writes.
func (r *Record) WatchOther(now time.Time) {
	w := Watch{ID: r.SourceID, Source: r.Way(), Since: now}
	switch {
	case !r.FencesOnReturn():
	case r.Switching(): // the source's operator may have lifted this fence, and that must last
		w.Fence = r.Fence.Number
	case r.Phase == kv.StandbyAborting: // the abort may have ended the fence; no attempt has the next number
		w.Fence = r.Fence.Number + 1
	default:
		w.Fence = r.Version + 1
	}
	if r.Fence.Standby == r.SourceID { // this ends both fences that the other side can derive from its attempt
		r.noteFence(r.SourceID, r.Fence.Number+1)
	}
	r.EndWatch(w.ID)
	r.Watches = append(r.Watches[max(0, len(r.Watches)+1-maxWatches):], w)
}

// EndWatch ends the watch of the cluster id.
func (r *Record) EndWatch(id string) {
	r.Watches = slices.DeleteFunc(slices.Clone(r.Watches), func(w Watch) bool { return w.ID == id })
	if id == r.SourceID {
		r.Forced = time.Time{}
	}
}

// Forget ends all watches, and so drops their credentials.
func (r *Record) Forget() { r.Watches, r.Forced = nil, time.Time{} }

// Settle completes a change from the record old that is no forced switch.
func (r *Record) Settle(old Record, now time.Time) {
	if old.IsStandby() && r.Phase == kv.StandbyNone { // even a retired source can return, from a snapshot of its disks
		old.WatchOther(now)
		r.Watches = old.Watches
	}
	if r.SourceID != old.SourceID || r.Source.CA != old.Source.CA ||
		!slices.Equal(r.Source.Endpoints, old.Source.Endpoints) {
		r.Members = nil // they were verified like the old endpoints
	}
	ofSource := func(endpoint string) bool { return slices.Contains(r.Source.Endpoints, endpoint) }
	for _, w := range r.Watches {
		if r.IsStandby() && (w.ID == r.SourceID || slices.ContainsFunc(w.Source.Endpoints, ofSource)) {
			r.EndWatch(w.ID)
		}
	}
}

// Watched returns the clusters that each node looks at: the old sides, and the standby that has fenced this cluster.
func (r Record) Watched() []Watch {
	if r.Phase != kv.StandbyFenced && (r.Forced.IsZero() || r.IsStandby()) {
		return r.Watches
	}
	partner := Watch{ID: r.SourceID, Source: r.Source, Since: r.Forced}
	r.EndWatch(partner.ID)
	return append(r.Watches, partner)
}

func (r Record) watches(id string) bool {
	return slices.ContainsFunc(r.Watched(), func(w Watch) bool { return w.ID == id })
}

// FencedBy reports whether the cluster id has fenced this one.
func (r Record) FencedBy(id string) bool { return r.Phase == kv.StandbyFenced && r.SourceID == id }

// ShouldFence reports whether a cluster at the revision rev raises the fence of w after the sight s. A cluster that
// has passed the writes on does so too, unless the old side is ahead of it and so may be its writer.
func (r Record) ShouldFence(rev kv.Revision, w Watch, s Sight) bool {
	return w.Fence != 0 && s.ID == w.ID && s.Phase == kv.StandbyNone && (r.Phase == kv.StandbyNone || s.Revision < rev)
}

// MissesRevocations reports whether a fenced cluster's tokens may be revoked elsewhere, by the sights of all endpoints
// of w. That locks its standby out too, so a rejection does not count while the standby is seen to be switching.
func (r Record) MissesRevocations(self string, w Watch, all []Sight) bool {
	superseded := func(s Sight) bool { return judgeFence(self, w, s) == Superseded }
	rejects := func(s Sight) bool { return s.Rejects }
	waits := func(s Sight) bool { return s.ID == w.ID || s.ID == "" && s.Phase != kv.StandbyNone }
	complete := len(all) == len(w.Source.Endpoints)
	rejected := complete && slices.ContainsFunc(all, rejects) && !slices.ContainsFunc(all, waits)
	return r.FencedBy(w.ID) && (rejected || slices.ContainsFunc(all, superseded))
}

// Judge returns the situation of the cluster self, which sees s at an endpoint of w.
func (r Record) Judge(self string, w Watch, s Sight) Situation {
	ours := func(id string) bool { return id == self || r.IsStandby() && id == r.SourceID }
	switch writes := s.Phase == kv.StandbyNone; {
	case r.FencedBy(w.ID):
		return judgeFence(self, w, s)
	case !s.Alive, ours(s.ID), s.ID == "" && !writes, s.ID != w.ID && r.watches(s.ID):
		return Quiet
	case s.ID == "":
		return Unidentified
	case writes && s.ID == w.ID:
		return Returned
	case writes, !ours(s.Partner):
		return ThirdCluster
	case s.ID == w.ID && s.Phase == kv.StandbyFenced:
		return AwaitsMerge
	}
	return Quiet
}

func judgeFence(self string, w Watch, s Sight) Situation {
	switch {
	case s.ID != w.ID:
		return Fenced
	case s.Phase == kv.StandbyNone || s.Partner != self:
		return Superseded
	case s.Phase == kv.StandbyFenced || s.Phase == kv.StandbyFollowing:
		return Abandoned
	}
	return Fenced
}
