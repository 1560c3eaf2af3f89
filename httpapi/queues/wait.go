package queues

import (
	"cmp"
	"context"
	"errors"
	"math"
	"sync"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// unknownJobs stands for the free jobs after changes that a watch has missed.
const unknownJobs = math.MaxInt32 / 2

// Waiters holds the requests that wait for jobs on one node. The zero value is ready, and safe for concurrent use.
type Waiters struct {
	mu    sync.Mutex
	lines map[string]*line // by queue
}

// line holds the waiters for one queue. Only the first of them watches the queue, and counts the jobs that become free.
// Each of those wakes one waiter. So a job wakes one on every node, and those that find nothing go on waiting.
//
// Invariant (no lost wake-up): a woken waiter takes a job, finds the queue empty, or wakes another waiter.
type line struct {
	members int           // guarded by Waiters.mu
	first   chan struct{} // full while a waiter is the first; the others block on it in order

	mu        sync.Mutex
	free      int         // jobs that have woken nobody yet
	rev       kv.Revision // up to which free is counted
	interrupt func()      // ends the watch of the first waiter
}

func (w *Waiters) join(queue string) *line {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.lines == nil {
		w.lines = map[string]*line{}
	}
	if w.lines[queue] == nil {
		w.lines[queue] = &line{first: make(chan struct{}, 1), interrupt: func() {}}
	}
	w.lines[queue].members++
	return w.lines[queue]
}

func (w *Waiters) leave(queue string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lines[queue].members--
	if w.lines[queue].members == 0 {
		delete(w.lines, queue)
	}
}

// wait blocks until t has a claim. empty is the error of its first attempt, and the result when its time is over.
func (w *Waiters) wait(ctx context.Context, t *taker, empty error) error {
	life, err := t.s.Linger(t.Queue, 1, len(t.Worker))
	if err != nil {
		return err
	}
	life, end := context.WithTimeoutCause(life, t.Wait, empty)
	defer end()
	l := w.join(t.Queue)
	defer w.leave(t.Queue)
	for err = empty; IsEmpty(err); err = t.claim(ctx) {
		l.emptyAt(t.rev)
		if err := l.await(life, t); err != nil {
			return cmp.Or(t.s.Stopping(), context.Cause(life), err)
		}
	}
	if err != nil || t.rev != t.job.Fence { // it has taken no job, or that of an earlier copy
		l.add(1, 0)
	}
	return err
}

// emptyAt notes that the queue had no free job at rev.
func (l *line) emptyAt(rev kv.Revision) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rev >= l.rev {
		l.free, l.rev = 0, rev
	}
}

// add counts n jobs that have become free up to rev, or at an unknown revision if that is 0.
func (l *line) add(n int, rev kv.Revision) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if rev == 0 || rev > l.rev {
		l.free, l.rev = min(l.free+n, unknownJobs), max(l.rev, rev)
	}
	if l.free > 0 {
		l.interrupt()
	}
}

// await blocks until a free job wakes t.
func (l *line) await(ctx context.Context, t *taker) error {
	select {
	case l.first <- struct{}{}:
		defer func() { <-l.first }()
	case <-ctx.Done():
	}
	for ctx.Err() == nil {
		if woken, err := l.wakeOrWatch(ctx, t); woken || err != nil {
			return err
		}
	}
	return ctx.Err()
}

// wakeOrWatch uses up a free job. If there is none, it watches the queue until there may be one.
func (l *line) wakeOrWatch(ctx context.Context, t *taker) (woken bool, err error) {
	ctx, interrupt := context.WithCancel(ctx)
	defer interrupt()
	l.mu.Lock()
	rev, free := l.rev, l.free
	l.free, l.interrupt = max(free-1, 0), interrupt
	l.mu.Unlock()
	if free > 0 {
		return true, nil
	}
	q := kv.Watch{Range: kv.PrefixRange(t.Queue + jobkey.Any), From: rev + 1, MinRevision: rev}
	err = t.s.Follow(ctx, q, func(w request.Watcher) error { return l.count(ctx, w) })
	if errors.Is(err, kv.ErrCompacted) {
		l.add(unknownJobs, 0)
	}
	if ctx.Err() != nil {
		err = nil
	}
	return false, err
}

// count adds the jobs that become free, until ctx ends or the watch fails.
func (l *line) count(ctx context.Context, w request.Watcher) error {
	for n := 0; ctx.Err() == nil; {
		b, err := w.Next(ctx)
		if err != nil {
			return err
		}
		n += freed(b.Events)
		if b.Restored {
			n = unknownJobs
		}
		if !b.Partial {
			l.add(n, b.Revision)
			n = 0
		}
	}
	return nil
}

// freed returns the number of jobs that events have added, or have left without a claim or a delay. It is never
// too low.
func freed(events []*kv.Event) int {
	free, gone := map[string]bool{}, map[string]bool{}
	blocked := map[string]kv.Revision{} // by the write of a claim or a delay
	for _, e := range events {
		_, directory, id := jobkey.Split(e.Item.Key)
		job, blocks := directory == jobkey.Jobs, directory == jobkey.Held || directory == jobkey.Idle
		put := e.Type == kv.EventPut
		if job {
			gone[id] = !put
		}
		if blocks && put {
			blocked[id] = e.Revision
		}
		switch {
		case gone[id], blocked[id] == e.Revision:
			delete(free, id)
		case blocks, job && e.Item.CreateRevision == e.Revision:
			free[id] = true
		}
	}
	return len(free)
}
