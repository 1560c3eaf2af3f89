package fsm

import (
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv/jobkey"
)

// The keys of a queue are ordinary ones, so any command can write them. This file keeps the cache of taken jobs, and
// the lists of known, of crowded and of deep queues, in step with them.

// maxShed bounds the ranges that one command examines in takenRanges.shed.
const maxShed = 2 * MaxExpire

// newQueueKey is a job or a delay that the current command has created.
type newQueueKey struct{ queue, directory, id string }

// queueKeyChanged must be called with each key that a command changes, before the slot is settled.
func (b *batch) queueKeyChanged(o *slot) {
	queue, directory, id := jobkey.Split(o.key)
	if directory == "" {
		return
	}
	if o.next != nil {
		b.noteDeepQueue(queue, directory)
	}
	if o.cur == nil && holdsJobs(queue, directory) && mvcc.CountsQueue(queue) {
		b.f.queues.add(queue)
	}
	if o.cur == nil && (directory == jobkey.Jobs || directory == jobkey.Idle) {
		b.newQueueKeys = append(b.newQueueKeys, newQueueKey{queue, directory, id})
	}
	blocks := directory == jobkey.Held || directory == jobkey.Idle
	if frees := directory == jobkey.Jobs && o.cur == nil || blocks && o.next == nil; !frees {
		return
	}
	job := queue + jobkey.Jobs + id
	if s := b.view.slots[job]; s == nil || s.next != nil { // otherwise it is finished
		b.f.taken.cut(job)
	}
}

// settleQueues is called when all changed keys of a command are settled.
func (b *batch) settleQueues(changed int) error {
	created := b.newQueueKeys
	b.newQueueKeys = nil
	for _, k := range created {
		if k.directory != jobkey.Idle {
			continue
		}
		if err := b.noteDelay(b.view, k.queue, k.id); err != nil {
			return err
		}
	}
	for _, k := range created {
		if !slices.Contains(b.f.metadata.crowded, k.queue) {
			continue
		}
		if err := b.f.taken.cover(b.jobsOf(k.queue), k.queue+jobkey.Jobs+k.id, len(created)); err != nil {
			return err
		}
	}
	return b.f.taken.shed(b.view, min(2*changed, maxShed))
}

// noteRestoredKey is queueKeyChanged for a key that a restore loads. staged has the keys of its earlier commands.
func (b *batch) noteRestoredKey(staged *view, key string) error {
	queue, directory, id := jobkey.Split(key)
	if directory == jobkey.Idle {
		return b.noteDelay(staged, queue, id)
	}
	b.noteDeepQueue(queue, directory)
	return nil
}
