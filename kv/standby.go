package kv

import "time"

// SourceKind names the store that a standby follows.
type SourceKind string

// The kinds of sources.
const (
	SourceEtcd SourceKind = "etcd"
	SourceSett SourceKind = "sett"
)

// StandbySource says how the nodes of a standby reach their source. The standby stores it, and never returns its
// secrets.
type StandbySource struct {
	Kind      SourceKind `json:"kind"`
	Endpoints []string   `json:"endpoints"`
	// CA, Cert and Key are in PEM.
	CA   string `json:"ca,omitzero"`
	Cert string `json:"cert,omitzero"`
	Key  string `json:"key,omitzero"`
	// User and Password log in to etcd, and Token to Sett.
	User     string `json:"user,omitzero"`
	Password string `json:"password,omitzero"`
	Token    string `json:"token,omitzero"`
	// Discard makes a standby replace its copy, even if the source went back in time and lacks some of its writes.
	Discard bool `json:"discard,omitzero"`
	// Replace makes a source of Sett give up its present standby. It is not stored.
	Replace bool `json:"replace,omitzero"`
}

// StandbyPhase is the role of a cluster in a pair of a source and a standby. A cluster takes writes only in the phase
// StandbyNone.
type StandbyPhase string

// The phases of a standby, in the order of a switch, and then that of its source.
const (
	// StandbyNone is the phase of an ordinary cluster.
	StandbyNone StandbyPhase = ""
	// StandbyFollowing copies the source, and replays its changes.
	StandbyFollowing StandbyPhase = "following"
	// StandbyDraining fences the source, and replays its last changes.
	StandbyDraining StandbyPhase = "draining"
	// StandbyDrained equals its fenced source.
	StandbyDrained StandbyPhase = "drained"
	// StandbyPromoting makes the source give up its role for good.
	StandbyPromoting StandbyPhase = "promoting"
	// StandbyAborting lifts the source's fence, and then follows again.
	StandbyAborting StandbyPhase = "aborting"
	// StandbyFenced is the phase of a source whose standby is switching.
	StandbyFenced StandbyPhase = "fenced"
)

// StandbyStatus describes a standby, or a fenced source.
type StandbyStatus struct {
	Phase StandbyPhase
	// Inactive is set if the cluster takes writes, but fails the probe /readyz?active.
	Inactive bool
	// Kind, SourceID and Endpoints name the other cluster. They stay after a switch.
	Kind      SourceKind
	SourceID  string
	Endpoints []string
	// Members has the other endpoints that the standby has learned from its source.
	Members []string
	// FencesOnReturn reports whether the source would be fenced if it returned after a forced switch.
	FencesOnReturn bool
	// Copied reports whether the standby has a whole copy. Copy is set while it makes one.
	Copied bool
	Copy   *StandbyCopy
	// Revision is the standby's, and SourceRevision the newest one that it has seen at the source.
	Revision, SourceRevision Revision
	// Lag is the age of the oldest change that the standby may lack, counted from the cluster that takes writes. It
	// grows while the source does not respond.
	Lag time.Duration
	// Comparison is the last complete one, or nil.
	Comparison *StandbyComparison
	// Problem says why the standby does not advance, and what to do.
	Problem string
	// Fork is zero unless the cluster was forced to take writes, at feature level 5 or above.
	Fork StandbyFork
	// Findings names the ways in which the standby is less safe than its source, or could not replace it.
	Findings []Finding
}

// StandbyFork says where a forced switch has parted a standby from its source.
type StandbyFork struct {
	// Common is the last revision that the standby copied. It went on with the same data at the revision Resumed.
	Common  Revision `json:"common_revision"`
	Resumed Revision `json:"resumed_revision"`
}

// StandbyState is a node's summary of the StandbyStatus. Every token may read it.
type StandbyState struct {
	Phase    StandbyPhase `json:"phase,omitzero"`
	Kind     SourceKind   `json:"kind"`
	SourceID string       `json:"source_id"`
	// LagMS also grows while this node has no leader.
	LagMS int64 `json:"lag_ms"`
	// ComparedAt is the time of the last comparison, if both sides were equal.
	ComparedAt time.Time `json:"compared_at,omitzero"`
	// Warning describes a problem that needs an operator.
	Warning string `json:"warning,omitzero"`
}

// StandbyCopy is the progress of a copy.
type StandbyCopy struct {
	// Reason says why an earlier copy can't be continued. It is empty for the first one.
	Reason           string
	Keys, All, Bytes uint64
}

// StandbyComparison is the result of comparing a standby with its source at one revision.
type StandbyComparison struct {
	Time     time.Time `json:"time"`
	Revision Revision  `json:"revision"`
	Keys     uint64    `json:"keys"`
	// Difference describes the first one. It is empty if both sides were equal.
	Difference string `json:"difference,omitzero"`
}

// SwitchStep is a step of the switch from a source to its standby. Each can be repeated.
type SwitchStep string

// The steps of a switch in their order, the other ways to end one, and the steps after it.
const (
	// SwitchCheck compares both sides, and fails if a switch would. It changes nothing at the source.
	SwitchCheck SwitchStep = "check"
	// SwitchDrain fences the source, and ends in the phase StandbyDrained.
	SwitchDrain SwitchStep = "drain"
	// SwitchPromote makes a drained standby take writes.
	SwitchPromote SwitchStep = "promote"
	// SwitchAbort gives the source its writes back.
	SwitchAbort SwitchStep = "abort"
	// SwitchForce makes a cluster take writes although the other one is lost. It also makes a cluster active that has
	// had keys, such as a restored one.
	SwitchForce SwitchStep = "force"
	// SwitchUnfence makes a fenced source take writes. It fails while the other cluster responds as a writer.
	SwitchUnfence SwitchStep = "unfence"
	// SwitchForget ends the watch for the return of an old source.
	SwitchForget SwitchStep = "forget"
)

// Switch asks a standby for a step of its switch.
type Switch struct {
	Step SwitchStep `json:"step"`
	// Back says how a source of the kind SourceSett reaches the standby, whose standby it becomes. The steps SwitchCheck
	// and SwitchDrain need it.
	Back *StandbySource `json:"back,omitzero"`
	// AllowUnfit lets those two steps pass although the standby has other ports, logins or backups than its source.
	AllowUnfit bool `json:"allow_unfit,omitzero"`
}
