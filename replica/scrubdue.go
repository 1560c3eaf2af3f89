package replica

import "time"

// scrubRest is the shortest pause before a scrub that follows a merge, as a multiple of the last scrub's duration. Merges
// can follow each other without end, and a scrub costs CPU time for every key.
const scrubRest = 20

// scrubPass describes a scrub.
type scrubPass struct {
	began, ended time.Time // ended is zero while the scrub runs
	merges       uint64    // the number of merges of the data store when it began
}

// due reports whether scrubbing continues at the time now. The next pass begins after interval, or earlier if there was a
// merge: a merge rewrites all tables, and only a scrub compares its result with the key count and the digest.
func (p scrubPass) due(now time.Time, interval time.Duration, merges uint64) bool {
	return p.ended.IsZero() || now.Sub(p.began) >= interval ||
		merges != p.merges && now.Sub(p.ended) >= scrubRest*p.ended.Sub(p.began)
}
