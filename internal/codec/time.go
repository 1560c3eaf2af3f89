package codec

import (
	"math"
	"time"
)

// Never is later than any cluster time.
const Never = math.MaxInt64

// Millis converts a time to milliseconds of cluster time; the zero time is 0.
func Millis(t time.Time) uint64 { return uint64(max(0, t.UnixMilli())) }

// TimeOf converts milliseconds of cluster time to a time; 0 is the zero time.
func TimeOf(ms uint64) time.Time {
	if ms == 0 || ms > math.MaxInt64 {
		return time.Time{}
	}
	return time.UnixMilli(int64(ms)).UTC()
}

// Position is a place in the log. All entries before Index are applied. Of entry Index, the first Sub commands are
// applied, or all if Sub is 0.
type Position struct{ Index, Term, Sub uint64 }

// Done reports whether the command with number sub (from 1) of entry index is applied at p.
func (p Position) Done(index, sub uint64) bool {
	return index < p.Index || index == p.Index && (p.Sub == 0 || sub <= p.Sub)
}

// Whole returns the newest entry whose commands are all applied.
func (p Position) Whole() uint64 {
	if p.Sub != 0 {
		return p.Index - 1
	}
	return p.Index
}
