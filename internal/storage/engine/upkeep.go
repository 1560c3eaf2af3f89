package engine

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/wait"
)

// counters count the engine's work since Open.
type counters struct {
	reads, commits, bytes atomic.Uint64
	passed                atomic.Uint64 // entries of deleted keys that scans have read
}

// expireReaders is the background task that revokes old readers and lets Badger drop versions that no reader can see.
// It also flushes old commits.
func (e *Engine) expireReaders(ctx context.Context) error {
	var oldest unflushed
	for wait.For(ctx, wait.UntilTick(e.cfg.pollInterval)) {
		e.revokeOld()
		e.purge()
		e.flushOld(&oldest, time.Now())
	}
	return nil
}

// Full reports whether free disk space is below the floor. The caller must then reject writes that make the store
// grow; deletes may continue. Full returns false again only when a quarter more than the floor is free.
func (e *Engine) Full() bool { return e.supervisor.Full() }

// commitCost is the disk space that a commit needs before a compaction frees anything, as a multiple of its size:
// once in the write-ahead log, once in a table, and once in the table that a compaction makes from it.
const commitCost = 3

// Room returns the free space that commits may use, in bytes as StoredBytes counts them. If it is negative, even
// deletes must wait, because they write before they free space.
func (e *Engine) Room() int64 { return e.supervisor.Available() / commitCost }

// Available returns the free bytes of the disk beyond those that the engine reserves.
func (e *Engine) Available() int64 { return e.supervisor.Available() }

// MayFree reports whether there is space for a commit of the given size that removes unneeded data, and for the
// merge that then frees the space. Such a commit is allowed even if Room is used up, because nothing else would free
// space.
func (e *Engine) MayFree(bytes int) bool {
	lasting := e.fullMemtableBytes() + e.flushBytes()
	return e.supervisor.FitsCleanup(commitCost*uint64(bytes)+lasting, e.reserve()-lasting)
}

// The supervisor calls collecting when a collection of the write-ahead log begins and ends. All values are in the tree
// too, so every log file that recovery does not need is deleted.
func (e *Engine) collecting(begins bool) {
	if !begins {
		e.parkAll()
	}
	e.cfg.Phase("gc", begins)
}

// Sizes returns the size on disk of the tables (lsm) and of the write-ahead log (vlog), in bytes. It reads the
// directory.
func (e *Engine) Sizes() (lsm, vlog uint64) {
	s := e.data.Stats()
	return s.LSMBytes, s.ValueLogBytes
}

// Stats describes the state of the engine. Counters start at zero with Open.
type Stats struct {
	LSMBytes      uint64
	ValueLogBytes uint64

	Readers int

	Reads          uint64 // point reads
	Commits        uint64
	CommittedBytes uint64
	PendingWrites  int    // commits and syncs in progress
	GCRuns         uint64 // log files freed
}

// Stats returns the engine's statistics, for people and metrics. It reads the directory, so it is too slow for each
// request. The result is zero after Close or a fatal error.
func (e *Engine) Stats() Stats {
	if e.data.Enter() != nil {
		return Stats{}
	}
	defer e.data.Leave()
	data := e.data.Stats()
	return Stats{
		LSMBytes: data.LSMBytes, ValueLogBytes: data.ValueLogBytes, Readers: len(e.readers.all()),
		Reads: e.counters.reads.Load(), Commits: e.counters.commits.Load(), CommittedBytes: e.counters.bytes.Load(),
		PendingWrites: data.PendingWrites, GCRuns: data.CollectedFiles,
	}
}
