package tree

import "time"

// All nodes of a cluster get the same garbage at the same moment. At full speed, their compactions would take a CPU and
// the disk from every member of the quorum at once. So a compaction rests until the levels above it fill up.
const (
	// restBytes is the amount of keys and values that a compaction reads between two rests.
	restBytes = 1 << 20
	// restFactor is the longest rest, as a multiple of the work before it.
	restFactor = 4
	// maxRest bounds the rest after a stall of the disk or of the process.
	maxRest = 200 * time.Millisecond
	// upperBacklog is the fill of level 0 or 1 from which writes may soon have to wait.
	upperBacklog = 1.5
	// spareTables is the distance to Tree.MaxLevelZero at which rests end.
	spareTables = 3
)

// stint is the work of a compaction since its last rest.
type stint struct {
	began  time.Time
	writes uint64 // of the Tree, when the last rest began
	bytes  int
}

// read counts the bytes of an entry, and rests if that is due.
func (o *output) read(bytes int) {
	t, s := o.tree, &o.stint
	s.bytes += bytes
	if s.bytes < restBytes || o.flushes {
		return
	}
	t.merged.Add(1)
	writes := t.writes.Load()
	if !s.began.IsZero() && writes != s.writes && t.affords(0) && !t.nearStall() {
		rest := o.in.restAfter(time.Since(s.began))
		<-time.After(rest)
		t.rested.Add(int64(rest))
	}
	*s = stint{began: time.Now(), writes: writes}
}

// nearStall reports whether level 0 has only the space left that flushes need during a compaction at full speed.
func (t *Tree) nearStall() bool {
	return t.MaxLevelZero > 0 && t.LevelZero()+spareTables >= t.MaxLevelZero
}

// restAfter returns the rest after so much work. It shrinks to nothing as the levels outgrow their limits.
func (in *opened) restAfter(work time.Duration) time.Duration {
	if _, fill := in.fullest(0, deepLevel); fill >= upperBacklog {
		return 0
	}
	_, fill := in.fullest(deepLevel, len(in.levels)-1)
	factor := max(0, restFactor-max(0, fill-1))
	return min(time.Duration(factor*float64(work)), maxRest)
}

// Merged returns a number that rises while compactions make progress.
func (t *Tree) Merged() uint64 { return t.merged.Load() + t.compactions.Load() }

// Rested returns the total time for which compactions and merges have rested.
func (t *Tree) Rested() time.Duration { return time.Duration(t.rested.Load()) }
