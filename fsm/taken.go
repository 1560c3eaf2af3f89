package fsm

import (
	"math"
	"strings"

	"github.com/google/btree"

	"github.com/settkv/sett/internal/feature"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

const (
	// maxTakenBytes is the memory beyond which takenRanges sheds short ranges. At twice as much it forgets all.
	maxTakenBytes = 8 << 20
	// takenRangeBytes estimates the memory of a range without its bounds.
	takenRangeBytes = 64
	// longRange is the number of jobs from which a range is worth its memory.
	longRange = 32
)

// takenRanges caches ranges of keys in which every job has a claim or a delay, so that a take need not pass those jobs.
// A range comes from a take that has passed them, and in a crowded queue also from their writes. The zero value knows
// no range.
//
// Invariant (pure apply): the cache is local to the process, and never changes a result. So the jobs that a take passes
// count for no limit, like deleted keys. It learns only from finished commands, so nothing that it knows is undone.
type takenRanges struct {
	ranges *btree.BTreeG[kv.Range] // disjoint, each within one queue
	bytes  int
	steps  uint64 // counts the scans and the jobs that were read
	shedAt string // the key at which shed goes on
	// stale is set if the cache has lost the ranges of the crowded queues.
	stale bool
}

// queueJobs is one queue in a view.
type queueJobs struct {
	v      *view
	name   string
	delays bool // the feature level has them
}

func (b *batch) jobsOf(queue string) queueJobs {
	return queueJobs{b.view, queue, b.f.state.Level >= feature.Delays}
}

func (q queueJobs) all() kv.Range { return kv.PrefixRange(q.name + jobkey.Jobs) }

// blocks reports whether the job with a key has a claim or a delay.
func (q queueJobs) blocks(job string) (bool, error) {
	id := job[len(q.name)+len(jobkey.Jobs):]
	taken, err := q.v.has(q.name + jobkey.Held + id)
	if taken || err != nil || !q.delays {
		return taken, err
	}
	return q.v.has(q.name + jobkey.Idle + id)
}

// has reports whether a key exists. It adds no slot, because a take may pass many jobs.
func (v *view) has(key string) (bool, error) {
	if s := v.slots[key]; s != nil {
		return s.next != nil, nil
	}
	rec, err := v.image.Record(key)
	return rec != nil, err
}

// firstFree returns the key of the first free job of a queue, or "".
func (c *takenRanges) firstFree(q queueJobs) (string, error) {
	return c.pass(q, q.all().Start, math.MaxInt)
}

// pass returns the first free job from the key start on, which no range may contain except at its beginning. It joins
// the jobs and the ranges that it passes to one range. It gives up, and returns "", when it has read limit jobs.
func (c *takenRanges) pass(q queueJobs, start string, limit int) (free string, err error) {
	end := q.all().End
	passed := kv.Range{Start: start, End: start}
	defer func() { c.add(passed) }()
	for {
		gap := kv.Range{Start: passed.End, End: end}
		next, known := c.from(gap.Start)
		known = known && next.Start < end
		if known {
			gap.End = next.Start
		}
		free, err := c.search(q, &gap, &limit)
		passed.End = gap.Start
		if free != "" || err != nil || !known || limit == 0 {
			return free, err
		}
		c.remove(next)
		passed.End = next.End
	}
}

// search is pass for a range that the cache doesn't know. It moves the start of gap past the jobs that are not free,
// and subtracts them from limit.
func (c *takenRanges) search(q queueJobs, gap *kv.Range, limit *int) (free string, err error) {
	if gap.Empty() {
		return "", nil
	}
	scan, err := q.v.scan(*gap, false)
	if err != nil {
		return "", err
	}
	defer scan.close()
	for ; *limit > 0; *limit-- {
		c.steps++
		key, _, _, err := scan.next()
		if err != nil || key == "" {
			return "", err
		}
		switch blocked, err := q.blocks(key); {
		case err != nil:
			return "", err
		case !blocked:
			gap.Start = key
			return key, nil
		}
		gap.Start = key + "\x00"
	}
	return "", nil
}

// cover enters a job that a command has written, unless it is free. It tries to extend the range before the job. It may
// enter further jobs, up to about limit.
func (c *takenRanges) cover(q queueJobs, job string, limit int) error {
	if c.contains(job) {
		return nil
	}
	if blocked, err := q.blocks(job); !blocked || err != nil {
		return err
	}
	start := q.all().Start
	if c.ranges != nil {
		c.ranges.DescendLessOrEqual(kv.Range{End: job}, func(r kv.Range) bool {
			start = max(start, r.Start)
			return false
		})
	}
	if _, err := c.pass(q, start, limit+longRange); err != nil || c.contains(job) {
		return err
	}
	_, err := c.pass(q, job, limit)
	return err
}

// cut removes a job that may have become free from its range.
func (c *takenRanges) cut(job string) {
	if r, ok := c.from(job); ok && r.Contains(job) {
		c.remove(r)
		c.add(kv.Range{Start: r.Start, End: job})
		c.add(kv.Range{Start: job + "\x00", End: r.End})
	}
}

// shed removes short ranges while the cache is too big. It examines up to n ranges, in turn. So the ends of many
// delays, which cut ranges into pieces, cost no range that a take would need long to pass.
func (c *takenRanges) shed(v *view, n int) error {
	for ; n > 0 && c.bytes > maxTakenBytes; n-- {
		r, ok := c.from(c.shedAt)
		c.shedAt = r.End
		if !ok {
			continue
		}
		switch long, err := v.hasKeys(r, longRange); {
		case err != nil:
			return err
		case !long:
			c.remove(r)
		}
	}
	return nil
}

// hasKeys reports whether r has at least n keys.
func (v *view) hasKeys(r kv.Range, n int) (bool, error) {
	scan, err := v.scan(r, false)
	if err != nil {
		return false, err
	}
	defer scan.close()
	for range n {
		if key, _, _, err := scan.next(); key == "" || err != nil {
			return false, err
		}
	}
	return true, nil
}

func (c *takenRanges) contains(key string) bool {
	r, ok := c.from(key)
	return ok && r.Contains(key)
}

// from returns the range that contains key, or else the first one after it.
func (c *takenRanges) from(key string) (first kv.Range, ok bool) {
	if c.ranges != nil {
		c.ranges.AscendGreaterOrEqual(kv.Range{End: key}, func(r kv.Range) bool {
			if r.End > key {
				first, ok = r, true
			}
			return !ok
		})
	}
	return first, ok
}

func (c *takenRanges) add(r kv.Range) {
	if r.Start >= r.End {
		return
	}
	if c.ranges == nil || c.bytes > 2*maxTakenBytes {
		c.stale = c.stale || c.ranges != nil
		c.ranges, c.bytes = btree.NewG(32, func(a, b kv.Range) bool { return a.End < b.End }), 0
	}
	// A key of a command would keep all of that in memory.
	r = kv.Range{Start: strings.Clone(r.Start), End: strings.Clone(r.End)}
	c.ranges.ReplaceOrInsert(r)
	c.bytes += takenRangeBytes + len(r.Start) + len(r.End)
}

func (c *takenRanges) remove(r kv.Range) {
	c.ranges.Delete(r)
	c.bytes -= takenRangeBytes + len(r.Start) + len(r.End)
}
