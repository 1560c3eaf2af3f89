package fsm

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/base/jobkey"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// CountJobs returns the status of a queue without holders and dead jobs, and the revision that it describes. It reads
// all claims and delays, because those of deleted jobs must not count. It is for this module.
func (f *FSM) CountJobs(ctx context.Context, queue string) (s kv.QueueStatus, rev kv.Revision, err error) {
	if err := f.checkCopied(); err != nil {
		return s, 0, err
	}
	err = f.reading(func(im *mvcc.Image) (err error) {
		rev = im.Rev
		s, err = f.timelineOf(im).countJobs(ctx, queue)
		return err
	})
	return s, rev, err
}

// Queues returns a page of the queues that have jobs and that shown accepts, and the revision that it describes. It is
// for this module.
func (f *FSM) Queues(
	ctx context.Context, q kv.QueuesQuery, shown func(queue string) bool,
) (list kv.QueueList, rev kv.Revision, err error) {
	if err := f.checkCopied(); err != nil {
		return list, 0, err
	}
	err = f.reading(func(im *mvcc.Image) error {
		rev = im.Rev
		names, err := f.queueNames(ctx, im, q, shown)
		t := f.timelineOf(im)
		for i := 0; i < len(names) && err == nil && !list.More; i++ {
			var s kv.QueueStatus
			s, err = t.countJobs(ctx, names[i])
			switch {
			case s.Waiting+s.Delayed+s.Taken+s.Dead == 0: // a deep queue stays listed when it is empty
			case len(list.Queues) == q.Limit:
				list.More = true
			default:
				list.Queues = append(list.Queues, s)
			}
		}
		return err
	})
	return list, rev, err
}

// queueNames returns enough candidates for the page q, in the order of their keys.
func (f *FSM) queueNames(
	ctx context.Context, im *mvcc.Image, q kv.QueuesQuery, shown func(string) bool,
) ([]string, error) {
	keys := kv.PrefixRange(q.Prefix)
	if q.After != "" {
		keys.Start = max(keys.Start, kv.PrefixEnd(q.After+jobkey.Any))
	}
	unwanted := func(name string) bool {
		return !strings.HasPrefix(name, q.Prefix) || name+jobkey.Jobs < keys.Start || !shown(name)
	}
	var names []string
	err := im.EachCountedQueue(ctx, keys, func(name string) bool {
		if !unwanted(name) {
			names = append(names, name)
		}
		return len(names) <= q.Limit
	})
	names = append(names, slices.DeleteFunc(slices.Collect(maps.Keys(f.pub.Load().deepQueues)), unwanted)...)
	slices.SortFunc(names, func(a, b string) int { return strings.Compare(a+jobkey.Any, b+jobkey.Any) })
	return names, err
}

func (t *timeline) countJobs(ctx context.Context, queue string) (kv.QueueStatus, error) {
	s := kv.QueueStatus{Name: queue}
	var first string
	var created kv.Revision
	err := t.Image.EachJob(queue, func(id string, rec *mvcc.Record, state mvcc.JobState) error {
		switch {
		case state == mvcc.JobTaken:
			s.Taken++
		case state == mvcc.JobDelayed:
			s.Delayed++
		case created == 0:
			first, created = id, rec.Create
		}
		return ctx.Err()
	})
	if err != nil {
		return s, err
	}
	all, badJobs := t.Image.CountKeys(ctx, queue, jobkey.Jobs)
	s.Waiting = all - s.Taken - s.Delayed
	s.Dead, err = t.Image.CountKeys(ctx, queue, jobkey.Dead)
	if err := cmp.Or(badJobs, err); err != nil || created == 0 {
		return s, err
	}
	s.OldestAge, err = t.ageOf(queue, first, created)
	return s, err
}

// ageOf returns the time since a job was added, or since its delay has ended if the history has that. If its id has no
// time, and its creation is compacted, the result is the age of the history.
func (t *timeline) ageOf(queue, id string, created kv.Revision) (time.Duration, error) {
	now, _ := t.now()
	switch ended, err := t.Image.DelayEnded(queue, id); {
	case err != nil:
		return 0, err
	case ended > created:
		return t.since(ended, now)
	}
	if ms, ok := jobkey.AddedAt(id, uint64(created), codec.Millis(now)); ok {
		return now.Sub(codec.TimeOf(ms)), nil
	}
	return t.since(created, now)
}

func (t *timeline) since(rev kv.Revision, now time.Time) (time.Duration, error) {
	a, err := t.Attributions.Of(max(rev, t.Image.State.Compact))
	if a.Time.IsZero() {
		return 0, err
	}
	return max(now.Sub(a.Time), 0), nil
}

// DelayedQueue returns a queue with a job that is not due at the cluster time now, or "". It is for this module.
func (f *FSM) DelayedQueue(now time.Time) (string, error) {
	return readOne(f, func(im *mvcc.Image) (string, error) { return im.DelayedQueue(codec.Millis(now)) })
}
