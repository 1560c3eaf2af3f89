package engine

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/storage/tree"
	"github.com/settkv/sett/internal/wait"
)

// A level is compacted only when it is full, and deletions are the last to move down, so deleted data would stay on
// disk. The engine therefore merges all tables when they hold much more than the caller needs. A merge runs in steps,
// alongside the other compactions, and stops before a step for which there is not enough disk space. See
// tree.Tree.Merge.
const (
	// mergeMinBytes is the least amount of garbage that starts a merge. The garbage must also be at least a quarter
	// of the tables, unless the disk is nearly full.
	mergeMinBytes = 32 << 20
	// After a merge the next one waits mergeRest times as long as the merge worked, less the rests within it. After a
	// merge that was stopped for lack of disk space, or that freed little, it waits at least twice as long as the last
	// time, up to maxBackoff, or up to maxBackoffWhenFull while the disk is nearly full.
	mergeRest          = 2
	maxBackoff         = 10 * time.Minute
	maxBackoffWhenFull = 10 * time.Second
	// mergeBelowBytes is the value of Room below which levels 0 and 1 are merged to gain space. It is above zero because a
	// delete already has to wait when Room is less than the delete needs.
	mergeBelowBytes = 4 << 20
)

// garbage estimates how much data in the tables is no longer needed, and schedules merges. Its sizes are those before compression.
type garbage struct {
	needed atomic.Int64  // set by SetNeeded; -1 before its first call
	merges atomic.Uint64 // number of complete merges

	mu sync.Mutex
	// later is the value that needed had at commit seq. settled is an earlier value, from a commit that is older than
	// all open readers. No reader can see data that was garbage at that commit, so a merge can drop it.
	settled, later int64
	seq            uint64
	overhead, of   int64     // the last complete merge kept overhead bytes beyond the of that were needed
	ended          time.Time // end of the last merge; the next one waits for the longer of rest and backoff
	rest, backoff  time.Duration
}

// SetNeeded tells the engine how many bytes of keys and values the caller still needs. The engine counts all other
// bytes in the tables as garbage, and merges the tables when there is enough of it. Before the first call of
// SetNeeded, only the compactions of full levels free tables.
func (e *Engine) SetNeeded(bytes uint64) { e.garbage.needed.Store(int64(bytes)) }

// Merges returns the number of merges that were completed since Open.
func (e *Engine) Merges() uint64 { return e.garbage.merges.Load() }

// freeTables is the background task that merges tables when that frees enough space.
func (e *Engine) freeTables(ctx context.Context) error {
	for wait.For(ctx, wait.UntilTick(e.cfg.pollInterval)) {
		if !e.shouldMerge() {
			continue
		}
		if err := e.freeGarbage(ctx, e.hasSpace); err != nil {
			return err
		}
		// The merge has written the memtable to disk, so log files can be deleted.
		if err := e.data.Collect(ctx); err != nil {
			return err
		}
	}
	return nil
}

// shouldMerge updates the estimates and reports whether a merge would free enough space.
func (e *Engine) shouldMerge() bool {
	g := &e.garbage
	g.mu.Lock()
	defer g.mu.Unlock()
	if e.floor() >= g.seq {
		g.settled, g.later, g.seq = g.later, g.needed.Load(), e.newest.Load().seq
	}
	tables := e.tree.DataBytes()
	least, backoff := max(mergeMinBytes, tables/4), g.backoff
	if e.Full() {
		least, backoff = mergeMinBytes, min(backoff, maxBackoffWhenFull)
	}
	if g.needed.Load() < 0 || time.Since(g.ended) < max(g.rest, backoff) {
		return false
	}
	upper, deep := e.tree.FileBytes()
	if (e.Room() < mergeBelowBytes && upper > 0 || e.Full() && upper > e.cfg.MemTableBytes) && deep > 0 {
		return true // the reserve shrinks when levels 0 and 1 are empty
	}
	return tables-g.keptLocked()-g.overheadLocked() >= least
}

// keptLocked estimates how many bytes a merge must keep.
func (g *garbage) keptLocked() int64 { return max(g.settled, g.needed.Load(), 0) }

// overheadLocked estimates how many bytes a merge keeps beyond those that are needed. They go with the data that they belong to.
// Otherwise an emptied store would take its garbage for overhead, and never merge again.
func (g *garbage) overheadLocked() int64 {
	if kept := g.keptLocked(); kept < g.of {
		return int64(float64(g.overhead) * float64(kept) / float64(g.of))
	}
	return g.overhead
}

// freeGarbage merges the tables and updates the estimates. may is as in merge.
func (e *Engine) freeGarbage(ctx context.Context, may func(s tree.MergeStep, flush uint64) bool) error {
	began, written, before, compactions := time.Now(), e.counters.bytes.Load(), e.tree.DataBytes(), e.tree.Compactions()
	rested := e.tree.Rested()
	done, err := e.merge(ctx, may)
	rested = e.tree.Rested() - rested
	after, meanwhile := e.tree.DataBytes(), int64(e.counters.bytes.Load()-written)
	g := &e.garbage
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ended, g.rest = time.Now(), max(0, mergeRest*(time.Since(began)-rested)-rested)
	switch {
	case !done:
		g.backoff = min(max(2*g.backoff, e.cfg.GCInterval), maxBackoff)
	case meanwhile <= 2*int64(e.flushBytes()) && e.tree.Compactions() == compactions:
		g.overhead, g.of, g.backoff = max(0, after-g.keptLocked()), g.keptLocked(), 0
	case before+meanwhile-after < after/8:
		// The merge freed little. Beside writes or other compactions it cannot tell overhead from garbage.
		g.backoff = min(2*max(g.backoff, mergeRest*time.Since(began)), maxBackoff)
	default:
		g.backoff = 0
	}
	return err
}

// hasSpace reports whether the disk has space for a step's new tables, after flush bytes were written. The step deletes the
// old tables only at its end.
func (e *Engine) hasSpace(s tree.MergeStep, flush uint64) bool {
	g := &e.garbage
	g.mu.Lock()
	defer g.mu.Unlock()
	kept := uint64(g.keptLocked()+g.overheadLocked())*3/2 + mergeMinBytes // an estimate, with a margin
	meanwhile := uint64(e.cfg.MemTableBytes)                              // concurrent commits
	if s.Level > 1 {
		meanwhile += e.upperBytes() // and their compaction, which can't run beside a step that holds level 1
	}
	return e.supervisor.FitsCleanup(flush, min(s.Bytes, kept)+meanwhile)
}

// Compact frees all disk space that can be freed. With much data this takes minutes. ctx can stop it between two
// steps. Reads and commits continue meanwhile.
func (e *Engine) Compact(ctx context.Context) error {
	if e.cfg.ReadOnly {
		return errReadOnly
	}
	if _, err := e.merge(ctx, e.hasSpace); err != nil {
		return err
	}
	return e.data.Collect(ctx)
}

// merge merges all tables into one level, which drops replaced and deleted values. It calls may before each step, with the
// number of bytes that are written before the step, and stops if may returns false. done reports whether the merge is
// complete.
func (e *Engine) merge(ctx context.Context, may func(s tree.MergeStep, flush uint64) bool) (done bool, err error) {
	if err := e.data.Enter(); err != nil {
		return false, err
	}
	defer e.data.Leave()
	// Check the first step before the flush. If it were rejected afterwards, the flush would have used space without
	// freeing any.
	if !may(tree.MergeStep{Bytes: e.firstStepBytes()}, e.flushBytes()) {
		return false, nil
	}
	// Deletions free no space while they are in the memtable, and on an idle store they would stay there forever.
	if err := e.flush(ctx); err != nil {
		return false, err
	}
	e.purge()
	var complete bool // valid only without an error
	if err := e.supervisor.Await(func() (err error) {
		complete, err = e.tree.Merge(func(s tree.MergeStep) bool { return ctx.Err() == nil && may(s, 0) })
		return err
	}); err != nil {
		// Invariant (first error is final): a failed step may have changed some of the tables.
		return false, e.supervisor.Fail(fmt.Errorf("merge tables: %w", err))
	}
	if complete {
		e.garbage.merges.Add(1)
	}
	return complete, ctx.Err()
}

// upperBytes returns the size of the tables in the levels 0 and 1.
func (e *Engine) upperBytes() uint64 {
	if e.tree == nil { // not open yet
		return 0
	}
	upper, _ := e.tree.FileBytes()
	return uint64(upper)
}

// flushBytes is the most bytes that a merge writes before its first step: the tables of the memtable and of a full one that
// waits for its flush.
func (e *Engine) flushBytes() uint64 { return 2 * uint64(e.cfg.MemTableBytes) }

// firstStepBytes is the number of bytes that the first step of a merge writes: the levels 0 and 1, and the memtable.
func (e *Engine) firstStepBytes() uint64 { return uint64(e.cfg.MemTableBytes) + e.upperBytes() }

// fullMemtableBytes is the space that the commits in a full memtable still need: a table before a merge begins, and
// the same again in its first step.
func (e *Engine) fullMemtableBytes() uint64 { return 2 * uint64(e.cfg.MemTableBytes) }

// reserve returns the free space that writes and deletes must leave for a merge, on top of the Supervisor's StopBytes.
// Only a merge frees space, so without the reserve a full disk could stay full. The compaction of a full level needs
// less.
func (e *Engine) reserve() uint64 {
	meanwhile := uint64(e.cfg.MemTableBytes) // concurrent commits
	return e.fullMemtableBytes() + e.flushBytes() + e.firstStepBytes() + meanwhile
}
