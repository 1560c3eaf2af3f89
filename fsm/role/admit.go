package role

// A source of Sett stores the id of its standby, and supplies no other cluster. So only one cluster has the data to
// replace it. A standby supplies none but its own source, so there are no chains.

import (
	"slices"

	"github.com/settkv/sett/kv"
)

// StandbyHeader has the id of the standby that requests DataPath, and then its endpoints, separated by spaces.
const StandbyHeader = "Sett-Sibling"

// SourceHeader has the id of the cluster that the sender takes for its source, once it knows that.
const SourceHeader = "Sett-Source"

// StepReplace is the step of an Order that makes the sender the only standby of the source.
const StepReplace kv.SwitchStep = "replace"

// Standby is a cluster that may follow this one.
type Standby struct {
	ID string `json:"id"`
	// Endpoints is only in the records of version 0.3.0.
	Endpoints []string `json:"endpoints"`
}

// Admit returns an error unless the source supplies the cluster id. The first one becomes its standby.
// The error locks a replaced standby out, because that misses all later revocations of tokens.
//
// Invariant (one standby): only StepReplace gives a source another standby.
func (r *Record) Admit(id string) error {
	switch {
	case r.Phase != kv.StandbyNone && id != r.SourceID:
		return kv.NotApplied(kv.CodeForbidden, "the source takes no writes, and its partner is the cluster %s: "+
			"follow the site that takes writes with a new, empty cluster", r.SourceID)
	case r.Phase != kv.StandbyNone, slices.ContainsFunc(r.Standbys, func(s Standby) bool { return s.ID == id }):
		return nil
	case len(r.Standbys) > 0:
		return kv.NotApplied(kv.CodeForbidden, "the source has another standby, the cluster %s: to take its "+
			"place, run sett standby follow with --replace", r.Standbys[0].ID)
	}
	r.Standbys = []Standby{{ID: id}}
	return nil
}

// replaceStandby is HandleFence for StepReplace.
func (r Record) replaceStandby(id string) (*Record, error) {
	if len(r.Standbys) == 1 && r.Standbys[0].ID == id {
		return nil, nil
	}
	r.Standbys = nil
	if err := r.Admit(id); err != nil || r.Standbys == nil {
		return nil, err
	}
	return &r, nil
}
