package role

import (
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// Record is the replicated role of a cluster. No backup has it.
type Record struct {
	// Version counts the changes of the record. A command that was made for another version is rejected.
	Version uint64          `json:"version"`
	Phase   kv.StandbyPhase `json:"phase,omitzero"`
	// Source and SourceID describe the other cluster.
	Source   kv.StandbySource `json:"source,omitzero"`
	SourceID string           `json:"source_id,omitzero"`
	// Members has the endpoints that the source has named, and that passed the verification of those in Source.
	// Like Watches, it needs feature.Watches.
	Members []string `json:"members,omitempty"`
	// Watches has the old sides, with their credentials. They outlast later switches.
	Watches []Watch `json:"watches,omitempty"`
	// Siblings, Enrolled and Unconfirmed are only stored, for the records and the nodes of version 0.3.0.
	Siblings []Standby `json:"siblings,omitempty"`
	// Standbys has the cluster that may follow this one. A record of version 0.3.0 may have several.
	Standbys    []Standby `json:"standbys,omitempty"`
	Enrolled    bool      `json:"enrolled,omitzero"`
	Unconfirmed bool      `json:"unconfirmed,omitzero"`
	// Restored is set if version 0.3.0 has restored a standby's backup, until a forced switch. Vouched is only stored.
	Restored bool `json:"restored,omitzero"`
	Vouched  bool `json:"vouched,omitzero"`
	// Active is set while the cluster passes /readyz?active. Only Apply changes it, from feature.ActiveBit on.
	Active bool `json:"active,omitzero"`
	// Copied is set while the data is the source's at the store's revision.
	Copied bool `json:"copied,omitzero"`
	// Fence is that of the current or the last switch.
	Fence Fence `json:"fence,omitzero"`
	// Fences has the number of the newest fence that each standby has raised or ended at this cluster.
	Fences map[string]uint64 `json:"fences,omitempty"`
	// Final is the last revision of the fenced source, from the phase drained on.
	Final      kv.Revision           `json:"final,omitzero"`
	Comparison *kv.StandbyComparison `json:"comparison,omitzero"`
	// Stopped says how the source went back in time. The standby then keeps its data until an operator decides.
	Stopped string `json:"stopped,omitzero"`
	// Recopy is set from an operator's request for a new copy until that is whole.
	Recopy bool `json:"recopy,omitzero"`
	// Failure says why the follower has aborted the last switch. The next check clears it.
	Failure string `json:"failure,omitzero"`
	// NeedsCertificate is set once the source and all members of the standby have demanded one from their clients.
	NeedsCertificate bool `json:"needs_certificate,omitzero"`
	// LockedOut is set from the source's rejection of the standby's credentials until its setup is copied again.
	// A stopped standby also sets it when the source changes a token.
	// A fenced source sets it after a Superseded fence, or once it MissesRevocations.
	LockedOut bool `json:"locked_out,omitzero"`
	// Traits is only stored, for the records and the nodes of version 0.3.0.
	Traits *Traits `json:"traits,omitzero"`
	// Forced is the time of a forced switch below feature.Watches. It stands for a Watch of Source without a fence.
	Forced time.Time `json:"forced,omitzero"`
	// Fork is that of the last forced switch. It lets an import tell the changes of the two sides apart.
	Fork kv.StandbyFork `json:"fork,omitzero"`
}

// IsStandby reports whether the cluster copies another one. A fenced source does not.
func (r Record) IsStandby() bool { return r.Phase != kv.StandbyNone && r.Phase != kv.StandbyFenced }

// Way returns Source with all known endpoints.
func (r Record) Way() kv.StandbySource {
	r.Source.Endpoints = slices.Concat(r.Source.Endpoints, r.Members)
	return r.Source
}

// Fence names one attempt to switch.
type Fence struct {
	// Standby is the id of the cluster that switches, and Number grows with each of its attempts.
	Standby string `json:"standby"`
	Number  uint64 `json:"number"`
	// Back is kv.Switch.Back.
	Back *kv.StandbySource `json:"back,omitzero"`
	// Members describes the members of an etcd, which can't list them once they have stopped. Only the Source reads it.
	Members string `json:"members,omitzero"`
	// Superseded is set if the standby has taken the writes before its fence. It travels as SupersededHeader.
	Superseded bool `json:"-"`
}
