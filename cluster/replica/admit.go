package replica

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/settkv/sett/fsm"
	format "github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// txnMemoryBytes bounds the memory of the big transactions in flight. The time for which a transaction holds other
	// writes grows with its memory, so the bound also lets small writes in between big ones.
	txnMemoryBytes = 96 << 20
	// maxShareBytes is the most that one transaction counts for. The rest is left for smaller ones.
	maxShareBytes = 64 << 20
	// smallMemoryBytes is the memory up to which a transaction doesn't count as big.
	smallMemoryBytes = 1 << 20
	// pacedBytes is the size of the commit from which a transaction waits until compactions have caught up.
	pacedBytes = 32 << 20
	// roughShare bounds rough estimates of a cost: one that exceeds the free space divided by roughShare is measured
	// exactly.
	roughShare = 8
	// bigDelete is the size from which the error of a delete that finds no space tells the client to split it.
	bigDelete = 4 << 20
	spacePoll = 100 * time.Millisecond
)

// costs is the part of the state machine that estimates writes.
type costs interface {
	Cost(t kv.Txn, enough int64) (fsm.Cost, error)
	ReturnedBytes(t *kv.Txn) (int64, error)
	Shrinks(t *kv.Txn) (bool, error)
	Backlogged() bool
	Info() fsm.Info
}

// admit reserves the disk space and the memory that c needs on the voters. It rejects writes that enlarge the store
// while disks are nearly full. The caller must call release with the error of the proposal.
func (r *Replica) admit(ctx context.Context, c command) (release func(error), err error) {
	if step, entries, ok := format.GrowingRestore(c.body); ok && !r.fitsRestore(ctx, step, entries) {
		return nil, r.errDiskFull("a restore needs disk space for the old and the new data on every voter: " +
			"free space there (sett status shows where)")
	}
	if !hasOps(c.txn) { // also every command that is not a transaction
		return unclaimed, nil
	}
	full, quorumFull := r.cfg.Disk.Full(), r.disks.quorumFull.Load()
	switch worst := fsm.MaxCost(c.txn); {
	case (full || quorumFull) && (format.OnlyClaims(&c.txn) || r.shrinks(&c.txn, worst)):
		// It waits for space, like a delete.
	case worst.GrowthBytes > 0 && full:
		return nil, r.errDiskFull("the leader's disk is nearly full: " +
			"free space or delete keys; reads and deletes are still served")
	case worst.GrowthBytes > 0 && quorumFull:
		return nil, r.errDiskFull("the disks of too many voters are nearly full: " +
			"free space there (sett status shows where) or delete keys; reads and deletes are still served")
	case !full && !quorumFull && worst.MemoryBytes <= smallMemoryBytes:
		if release, ok := r.disks.claimSpare(worst); ok {
			return release, nil
		}
	}
	return r.awaitSpace(ctx, c.txn)
}

// shrinks reports whether t deletes keys and stores no more than it frees, like a worker that finishes a job with its
// results. worst is the MaxCost of t.
func (r *Replica) shrinks(t *kv.Txn, worst fsm.Cost) bool {
	if worst.GrowthBytes == 0 || worst.MemoryBytes > maxShareBytes {
		return false
	}
	for op := range t.Ops {
		if op.Kind == kv.OpDelete {
			shrinks, err := r.costs.Shrinks(t)
			return shrinks && err == nil
		}
	}
	return false
}

// errDiskFull returns a rejection with the message msg. It names replaced data, which only an administrator discards.
func (r *Replica) errDiskFull(msg string) error {
	if kept := r.costs.Info().ReplacedBytes; kept > 0 {
		msg += fmt.Sprintf("; %d MiB are kept for the undo of a restore: only if you need no undo, "+
			"sett compact now discards them for good", kept>>20+1)
	}
	return kv.NotApplied(kv.CodeDiskFull, "%s", msg)
}

func hasOps(t kv.Txn) bool {
	for range t.Ops {
		return true
	}
	return false
}

// unclaimed is the release function of a write that has reserved nothing.
func unclaimed(error) {}

// awaitSpace waits until the voters have disk space and memory for t. A transaction that only deletes waits even if a
// disk is too small for it, so that a full cluster can be emptied as fast as its disks allow.
// If a request times out, the next big transaction may start although the first may still be applied.
// A big transaction also waits for the merges of the leader, but not for those of followers.
func (r *Replica) awaitSpace(ctx context.Context, t kv.Txn) (release func(error), err error) {
	for {
		n, free, err := r.awaitMemory(ctx, t)
		if err != nil {
			return nil, err
		}
		if release, ok := r.claim(n); ok {
			return func(err error) { free(); release(err) }, nil
		}
		free() // the smaller deletes that can free the space may need the memory
		if n.GrowthBytes > 0 && n.DiskBytes > max(r.disks.capacity(), spareBytes) {
			return nil, errNoSpace(n.Cost)
		}
		// Measuring a big transaction takes long, so it runs again only when the last result would fit.
		for waited := false; !waited || n.DiskBytes > max(r.disks.left(), spareBytes); waited = true {
			if leader, ok := r.leadership.Leader(); !ok || !r.leads(leader) {
				return unclaimed, nil // the proposal will fail; the next leader checks the space again
			}
			if !wait.For(ctx, spacePoll) {
				return nil, errNoSpace(n.Cost)
			}
		}
	}
}

// claim reserves disk space for n. While a quorum has space, a voter with little of it doesn't hold up small writes.
func (r *Replica) claim(n need) (release func(error), ok bool) {
	if release, ok = r.disks.claim(n); ok || r.cfg.Disk.Full() || r.disks.quorumFull.Load() {
		return release, ok
	}
	return r.disks.claimSpare(n.Cost)
}

// awaitMemory waits until t fits into txnMemoryBytes and the data store is ready for it. It returns the disk space
// and the memory that t needs at that moment. The caller must call free.
func (r *Replica) awaitMemory(ctx context.Context, t kv.Txn) (n need, free func(), err error) {
	if n, err = r.measure(t); err != nil || n.MemoryBytes <= smallMemoryBytes {
		return n, func() {}, err
	}
	share, turns := min(n.MemoryBytes, maxShareBytes), int64(0)
	// A semaphore serves its waiters in order, so a big transaction that waits for memory would block the smaller ones
	// behind it. Transactions that may wait long therefore queue for r.turn first.
	if share > txnMemoryBytes-maxShareBytes || n.DiskBytes >= pacedBytes {
		turns = 1
	}
	waited := false
	acquire := func(s *semaphore.Weighted, weight int64) bool {
		if weight == 0 || s.TryAcquire(weight) {
			return true
		}
		waited = true
		return s.Acquire(ctx, weight) == nil
	}
	if !acquire(r.turn, turns) {
		return n, nil, errBusy()
	}
	inTime := true
	for inTime && n.DiskBytes >= pacedBytes && r.costs.Backlogged() {
		waited, inTime = true, wait.For(ctx, spacePoll)
	}
	if !inTime || !acquire(r.memory, share) {
		r.turn.Release(turns)
		return n, nil, errBusy()
	}
	free = func() { r.memory.Release(share); r.turn.Release(turns) }
	if waited { // the data has changed meanwhile
		if n, err = r.measure(t); err != nil {
			free()
		}
	}
	return n, free, err
}

func errBusy() error {
	return retryLater(kv.CodeOverloaded, "this transaction is big, and the request timed out while it waited for earlier big writes: retry it with a longer timeout")
}

// measure estimates what t needs on the data that this node has applied.
func (r *Replica) measure(t kv.Txn) (n need, err error) {
	n.since = r.disks.mark()
	n.Cost, err = r.costs.Cost(t, r.disks.left()/roughShare)
	return n, notApplied(err)
}

// errNoSpace returns the error of a transaction that found no disk space.
func errNoSpace(c fsm.Cost) error {
	switch {
	case c.GrowthBytes > 0:
		return kv.NotApplied(kv.CodeDiskFull, "a voter's disk has too little free space for this transaction, which writes about %d MiB: "+
			"split it, or free space on the disk (sett status shows where)", c.DiskBytes>>20+1)
	case c.DiskBytes >= bigDelete:
		return kv.NotApplied(kv.CodeDiskFull, "a voter's disk is nearly full, and this delete writes about %d MiB before it frees anything: "+
			"delete less at once (a range in pages), or free space on the disk (sett status shows where)", c.DiskBytes>>20)
	}
	return retryLater(kv.CodeOverloaded, "a voter's disk is nearly full, and deletes wait until earlier deletes have freed space: "+
		"retry the request; if that does not help, free space on the disk (sett status shows where)")
}
