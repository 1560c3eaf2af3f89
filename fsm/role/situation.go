package role

import (
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// Situation is a cluster's conclusion about the other side. If its endpoints differ, the highest one counts.
type Situation int

// The situations. Those above Quiet need an operator, and their findings describe them.
const (
	// Quiet means that no other writer is in sight.
	Quiet Situation = iota

	Unidentified
	AwaitsMerge
	ThirdCluster
	Returned

	Fenced
	Abandoned
	Superseded
)

var findings = map[Situation]kv.Finding{
	Unidentified: health.SourceUnidentified.Of(""),
	AwaitsMerge:  health.SourceAwaitsMerge.Of(""),
	ThirdCluster: health.SourceReplaced.Of(""),
	Returned:     health.SourceReturned.Of(""),
	Fenced:       health.FencedInSwitch.Of(""),
	Abandoned:    health.FenceAbandoned.Of(""),
	Superseded:   health.FencedByForce.Of(""),
}

// Finding describes s and the way out of it. It is zero if s needs no operator.
func (s Situation) Finding() kv.Finding { return findings[s] }

// Advice returns the Finding as one text.
func (s Situation) Advice() string { return health.Text(findings[s]) }
