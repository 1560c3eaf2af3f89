package schedule

import (
	"time"

	"github.com/settkv/sett/internal/manifest"
)

// role is what a journal says about the cluster that has saved it.
type role uint8

const (
	takesWrites role = iota
	follows
	isBehind
)

func roleOf(s *manifest.Source) role {
	switch {
	case s == nil || s.Due.IsZero():
		return takesWrites
	case s.IsBehind():
		return isBehind
	}
	return follows
}

// needsFile reports whether a cluster must save a journal without changes. The last one has the role saved, and that
// age. A standby that is cut off or down has no changes either, and a restore must not take it for idle.
func (r role) needsFile(saved role, age time.Duration) bool {
	return r != saved || r == follows && age >= manifest.Heartbeat
}
