package tree

import "sync"

// Burst gives the whole machine to a big commit, because all other writes wait for that commit. During a burst,
// compactions pause and level 0 may grow beyond its limit. Afterwards, writes continue while a single compaction merges
// all those tables. That is also less work than many small compactions, each of which rewrites level 1.
//
// The zero value is ready for use. It is safe for concurrent use.
type Burst struct {
	mu    sync.Mutex
	ended chan struct{} // nil if no burst runs
	most  int           // tables on level 0 at which the burst ends
	peak  int           // tables that the last burst has left on level 0; 0 once they are compacted
}

// Begin starts a burst. It ends by itself when level 0 has the given number of tables, or when free space runs short.
// The caller must call End.
func (b *Burst) Begin(tables int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended == nil {
		b.ended, b.most = make(chan struct{}), tables
	}
}

// End ends the burst, if one runs. tables is the current size of level 0, which may have grown since the last write.
func (b *Burst) End(tables int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended != nil {
		b.peak = tables
	}
	b.endLocked()
}

func (b *Burst) endLocked() {
	if b.ended != nil {
		close(b.ended)
		b.ended = nil
	}
}

// Wait blocks while a burst runs. Background work calls it where it holds nothing that a write needs.
func (b *Burst) Wait() {
	b.mu.Lock()
	ended := b.ended
	b.mu.Unlock()
	if ended != nil {
		<-ended
	}
}

// Full reports whether writes must wait for a compaction of level 0, which has n tables and normally at most limit. No
// burst runs if it returns true. affordable reports whether the disk has space for a burst to go on. b may be nil.
func (b *Burst) Full(n, limit int, affordable func() bool) bool {
	if b == nil {
		return n >= limit
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.ended != nil && n < b.most && affordable() {
		b.peak = n
		return false
	}
	b.endLocked()
	if n < max(limit, b.peak/2) {
		b.peak = 0
	}
	return n >= limit+b.peak
}
