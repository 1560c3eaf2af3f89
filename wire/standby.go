package wire

import (
	"time"

	"github.com/settkv/sett/kv"
)

// Standby is the JSON form of a kv.StandbyStatus. kv.StandbySource and kv.Switch are sent as they are.
type Standby struct {
	// Phase is absent if the cluster takes writes.
	Phase          kv.StandbyPhase       `json:"phase,omitzero"`
	Inactive       bool                  `json:"inactive,omitzero"`
	Kind           kv.SourceKind         `json:"kind,omitzero"`
	SourceID       string                `json:"source_id,omitzero"`
	Endpoints      []string              `json:"endpoints,omitempty"`
	Members        []string              `json:"members,omitempty"`
	FencesOnReturn bool                  `json:"fences_on_return,omitzero"`
	Copied         bool                  `json:"copied"`
	Copy           *standbyCopy          `json:"copy,omitzero"`
	Revision       kv.Revision           `json:"revision"`
	SourceRevision kv.Revision           `json:"source_revision"`
	LagSeconds     float64               `json:"lag_seconds"`
	Comparison     *kv.StandbyComparison `json:"comparison,omitzero"`
	Problem        string                `json:"problem,omitzero"`
	Fork           kv.StandbyFork        `json:"fork,omitzero"`
	Findings       []kv.Finding          `json:"findings,omitempty"`
}

type standbyCopy struct {
	Reason string `json:"reason,omitzero"`
	Keys   uint64 `json:"keys"`
	All    uint64 `json:"all"`
	Bytes  uint64 `json:"bytes"`
}

// NewStandby returns the JSON form of s.
func NewStandby(s kv.StandbyStatus) Standby {
	return Standby{
		Phase: s.Phase, Inactive: s.Inactive, Kind: s.Kind, SourceID: s.SourceID, Endpoints: s.Endpoints,
		Members: s.Members, FencesOnReturn: s.FencesOnReturn,
		Copied: s.Copied, Copy: (*standbyCopy)(s.Copy), Revision: s.Revision, SourceRevision: s.SourceRevision,
		LagSeconds: s.Lag.Round(time.Millisecond).Seconds(), Comparison: s.Comparison, Problem: s.Problem, Fork: s.Fork,
		Findings: s.Findings,
	}
}

// Status returns the status that s describes.
func (s Standby) Status() kv.StandbyStatus {
	lag := time.Duration(s.LagSeconds * float64(time.Second)).Round(time.Millisecond)
	return kv.StandbyStatus{
		Phase: s.Phase, Inactive: s.Inactive, Kind: s.Kind, SourceID: s.SourceID, Endpoints: s.Endpoints,
		Members: s.Members, FencesOnReturn: s.FencesOnReturn,
		Copied: s.Copied, Copy: (*kv.StandbyCopy)(s.Copy), Revision: s.Revision, SourceRevision: s.SourceRevision,
		Lag: lag, Comparison: s.Comparison, Problem: s.Problem, Fork: s.Fork,
		Findings: s.Findings,
	}
}
