package maintenance

import (
	"errors"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	trimPeriod = 2 * time.Second
	// holdsAfter is the number of trimPeriods for which this node's disk must have been nearly full before a trim also
	// removes the history that scans and backups hold. It is the time after which the leader removes pins.
	holdsAfter = int(pinsAfter * compactPeriod / trimPeriod)
	// scrubRate is the number of bytes of keys and values that scrub reads per second at most.
	scrubRate = 4 << 20
)

// trim deletes compacted history from this node's disk. Each node does this at its own pace.
func (j *Jobs) trim() {
	full := 0
	for wait.For(j.life, wait.UntilTick(trimPeriod)) {
		full++
		if !j.store.DiskFull() {
			full = 0
		}
		if full > holdsAfter {
			j.cfg.FSM.DropHolds()
		}
		if _, err := j.cfg.FSM.TrimGradually(j.life); err != nil && j.life.Err() == nil {
			j.cfg.Logger.Warn("could not trim history", "error", err)
		}
	}
}

// scrub verifies all data repeatedly, at a bounded rate.
func (j *Jobs) scrub() {
	pass := scrubPass{began: time.Now()}
	for pause := time.Second; wait.For(j.life, pause); {
		now, merges := time.Now(), j.cfg.FSM.Merges()
		if !pass.due(now, j.cfg.ScrubInterval, merges) {
			continue
		}
		if !pass.ended.IsZero() {
			pass = scrubPass{began: now, merges: merges}
		}
		bytes, done, err := j.cfg.FSM.ScrubStep()
		pause = max(time.Millisecond, time.Duration(bytes)*time.Second/scrubRate)
		switch {
		case errors.Is(err, kv.ErrCorruption):
			j.cfg.OnFatal(err)
			return
		case err != nil: // the data is being replaced, the node stops, or the disk fails
			j.cfg.Logger.Warn("could not verify the data", "error", err)
			pause = time.Second
		case done:
			pause, pass.ended = time.Second, time.Now()
		}
	}
}

// scrubPause is the shortest pause before a scrub that follows a merge, as a multiple of the last scrub's duration. Merges
// can follow each other without end, and a scrub costs CPU time for every key.
const scrubPause = 20

type scrubPass struct {
	began, ended time.Time // ended is zero while the scrub runs
	merges       uint64    // the number of merges of the data store when it began
}

// due reports whether scrubbing continues at the time now. The next pass begins after interval, or earlier if there was a
// merge: a merge rewrites all tables, and only a scrub compares its result with the key count and the digest.
func (p scrubPass) due(now time.Time, interval time.Duration, merges uint64) bool {
	return p.ended.IsZero() || now.Sub(p.began) >= interval ||
		merges != p.merges && now.Sub(p.ended) >= scrubPause*p.ended.Sub(p.began)
}
