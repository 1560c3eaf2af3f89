package fsm

import (
	"github.com/google/btree"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/kv"
)

const (
	// maxTakenBytes is the memory beyond which takenRanges forgets all ranges.
	maxTakenBytes = 8 << 20
	// takenRangeBytes estimates the memory of a range without its bounds.
	takenRangeBytes = 64
)

// takenRanges caches ranges of keys in which every job has a claim, so that a take need not pass the jobs that earlier
// takes have passed. The zero value knows no range.
//
// Invariant (pure apply): the cache is local to the process, and never changes a result. So the jobs that a take passes
// count for no limit, like deleted keys. A take is alone in its transaction, so it learns nothing that can be undone.
type takenRanges struct {
	ranges *btree.BTreeG[kv.Range] // disjoint, each within one queue
	bytes  int
	steps  uint64 // counts the scans and the jobs that takes have read
}

// firstFree returns the slot of the first job of a queue that has no claim, or nil.
func (c *takenRanges) firstFree(v *view, queue string) (*slot, error) {
	all := kv.PrefixRange(queue + jobkey.Jobs)
	passed := kv.Range{Start: all.Start, End: all.Start}
	defer func() { c.add(passed) }()
	for {
		gap := kv.Range{Start: passed.End, End: all.End}
		next, known := c.from(gap.Start)
		known = known && next.Start < all.End
		if known {
			gap.End = next.Start
		}
		free, err := c.search(v, &gap)
		passed.End = gap.Start
		if free != nil || err != nil || !known {
			return free, err
		}
		c.remove(next)
		passed.End = next.End
	}
}

// search is firstFree for a range that the cache doesn't know. It moves the start of gap past the taken jobs.
func (c *takenRanges) search(v *view, gap *kv.Range) (*slot, error) {
	if gap.Empty() {
		return nil, nil
	}
	scan, err := v.scan(*gap, false)
	if err != nil {
		return nil, err
	}
	defer scan.close()
	for {
		c.steps++
		key, own, rec, err := scan.next()
		if err != nil || key == "" {
			return nil, err
		}
		queue, _, id := jobkey.Split(key)
		switch taken, err := v.has(queue + jobkey.Held + id); {
		case err != nil:
			return nil, err
		case taken:
			gap.Start = key + "\x00"
			continue
		case own == nil:
			own = v.enter(key, rec)
		}
		gap.Start = key
		return own, nil
	}
}

// has reports whether a key exists. It adds no slot, because a take may pass many jobs.
func (v *view) has(key string) (bool, error) {
	if s := v.slots[key]; s != nil {
		return s.next != nil, nil
	}
	rec, err := v.image.Record(key)
	return rec != nil, err
}

// changed must be called with each key that a command changes, before the slot is settled. It cuts a job out of its
// range if the job is new, or has lost its claim.
func (c *takenRanges) changed(v *view, o *slot) {
	if c.ranges == nil {
		return
	}
	queue, directory, id := jobkey.Split(o.key)
	if frees := directory == jobkey.Jobs && o.cur == nil || directory == jobkey.Held && o.next == nil; !frees {
		return
	}
	job := queue + jobkey.Jobs + id
	if s := v.slots[job]; s != nil && s.next == nil { // it is finished
		return
	}
	if r, ok := c.from(job); ok && r.Contains(job) {
		c.remove(r)
		c.add(kv.Range{Start: r.Start, End: job})
		c.add(kv.Range{Start: job + "\x00", End: r.End})
	}
}

// from returns the range that contains key, or else the first one after it.
func (c *takenRanges) from(key string) (first kv.Range, ok bool) {
	if c.ranges != nil {
		c.ranges.AscendGreaterOrEqual(kv.Range{End: key}, func(r kv.Range) bool {
			first, ok = r, r.End > key
			return !ok
		})
	}
	return first, ok
}

func (c *takenRanges) add(r kv.Range) {
	if r.Start >= r.End {
		return
	}
	if c.ranges == nil || c.bytes > maxTakenBytes {
		c.ranges, c.bytes = btree.NewG(32, func(a, b kv.Range) bool { return a.End < b.End }), 0
	}
	c.ranges.ReplaceOrInsert(r)
	c.bytes += takenRangeBytes + len(r.Start) + len(r.End)
}

func (c *takenRanges) remove(r kv.Range) {
	c.ranges.Delete(r)
	c.bytes -= takenRangeBytes + len(r.Start) + len(r.End)
}
