package fsm

import "time"

// All nodes trim at the same moment, and their deletions make the stores flush and compact. So a trim rests between its
// steps while clients write.
const (
	// trimRest is the shortest rest, as a multiple of the step before it.
	trimRest = 4
	// trimLeisure is the time over which a trim may spread. It then stops resting, so that it keeps up with any load.
	trimLeisure = 30 * time.Second
	// trimSpacing bounds the rests that spread a trim, so that a small one ends soon.
	trimSpacing = 200 * time.Millisecond
)

// restAfterTrimStep returns the rest after a step that took work, in a trim of the given age. share is the part of the
// remaining history that the step has removed, or 0 if the trim must not be spread.
func restAfterTrimStep(work, age time.Duration, share float64) time.Duration {
	left := max(0, trimLeisure-age)
	spread := min(time.Duration(share*float64(left)), trimSpacing)
	return min(max(trimRest*work, spread), left)
}
