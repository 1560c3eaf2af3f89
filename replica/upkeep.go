package replica

import (
	"errors"
	"time"

	"github.com/settkv/sett/internal/sleep"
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
func (r *Replica) trim() {
	full := 0
	for sleep.For(r.life, trimPeriod) {
		if full++; !r.cfg.Disk.Full() {
			full = 0
		}
		if full > holdsAfter {
			r.fsm.DropHolds()
		}
		if _, err := r.fsm.Trim(r.life); err != nil && r.life.Err() == nil {
			r.log.Warn("could not trim history", "error", err)
		}
	}
}

// scrub verifies all data repeatedly, at a bounded rate.
func (r *Replica) scrub() {
	pass := scrubPass{began: time.Now()}
	for pause := time.Second; sleep.For(r.life, pause); {
		now, merges := time.Now(), r.fsm.Merges()
		if !pass.due(now, r.cfg.ScrubInterval, merges) {
			continue
		}
		if !pass.ended.IsZero() {
			pass = scrubPass{began: now, merges: merges}
		}
		bytes, done, err := r.fsm.ScrubStep()
		pause = max(time.Millisecond, time.Duration(bytes)*time.Second/scrubRate)
		switch {
		case errors.Is(err, kv.ErrCorruption):
			r.cfg.OnFatal(err)
			return
		case err != nil: // the data is being replaced, the node stops, or the disk fails
			r.log.Warn("could not verify the data", "error", err)
			pause = time.Second
		case done:
			pause, pass.ended = time.Second, time.Now()
		}
	}
}
