package etcdapi

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// fragmentBytes bounds a response to a watch that accepts fragments, unless a single event is bigger.
	fragmentBytes = 1 << 20
	// maxBarrier is how long a progress mark may hold back the events of later revisions.
	maxBarrier = 100 * time.Millisecond
	// A progress mark that waits for a watch checks it after minPoll, and then ever less often.
	minPoll = 200 * time.Microsecond
	maxPoll = 50 * time.Millisecond
)

// watchSender orders the responses of a stream of watches. It is safe for concurrent use.
//
// Invariant (marks in order): a progress mark for revision R follows all events up to R of the watches that it concerns, and
// follows no event or mark of theirs after R. Clients resume after a mark, so they would lose an event that it overtook.
type watchSender struct {
	s      *Server
	stream pb.Watch_WatchServer
	fail   context.CancelCauseFunc // ends the stream

	mu      sync.Mutex
	watches map[int64]*watch
	// Responses are sent in the order of queue, by one of the goroutines that wait for them. queued and written count them.
	queue           []*pb.WatchResponse
	queued, written int
	writing         bool
	wrote           sync.Cond // signals the end of writing
	// front is the newest revision that any response has named. While barrier is set, no event after it is sent.
	front   kv.Revision
	barrier bool
	moved   sync.Cond // signals a change of barrier, or of front during a barrier
}

func newWatchSender(s *Server, stream pb.Watch_WatchServer, fail context.CancelCauseFunc) *watchSender {
	o := &watchSender{s: s, stream: stream, fail: fail, watches: map[int64]*watch{}}
	o.moved.L, o.wrote.L = &o.mu, &o.mu
	return o
}

// queueLocked gives a response its place in the stream. The caller must then call flushLocked.
func (o *watchSender) queueLocked(resp *pb.WatchResponse) {
	o.queue = append(o.queue, resp)
	o.queued++
}

// flushLocked blocks until the queued responses are sent, and releases the lock meanwhile. With gather it first lets the other
// watches run that the same change has woken, so that their responses share network writes.
func (o *watchSender) flushLocked(gather bool) {
	for mine := o.queued; o.written < mine; {
		if o.writing {
			o.wrote.Wait()
			continue
		}
		o.writing = true
		if gather {
			o.mu.Unlock()
			runtime.Gosched()
			o.mu.Lock()
		}
		queue := o.queue
		o.queue = nil
		o.mu.Unlock()
		for _, resp := range queue {
			if err := o.stream.Send(resp); err != nil {
				o.fail(err)
				break
			}
		}
		o.mu.Lock()
		o.written, o.writing = o.written+len(queue), false
		o.wrote.Broadcast()
	}
}

// respond sends a response that concerns no open watch.
func (o *watchSender) respond(resp *pb.WatchResponse) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.queueLocked(resp)
	o.flushLocked(false)
}

func (o *watchSender) find(id int64) *watch {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.watches[id]
}

func (o *watchSender) all() []*watch {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.Collect(maps.Values(o.watches))
}

// add announces a watch, and calls start once the response has its place. Go runs the goroutine first that was woken last,
// so gRPC's writer then goes before a goroutine that start creates.
func (o *watchSender) add(w *watch, start func()) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watches[w.id], w.sent = w, min(w.from-1, w.Revision())
	o.front = max(o.front, w.Revision())
	o.moved.Broadcast()
	o.queueLocked(&pb.WatchResponse{Header: o.s.header(w.Revision()), WatchId: w.id, Created: true})
	start()
	o.flushLocked(false)
}

// remove sends the last response of a watch, unless it has ended already.
func (o *watchSender) remove(w *watch, last *pb.WatchResponse) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if !w.ended {
		w.ended = true
		delete(o.watches, w.id)
		o.queueLocked(last)
		o.flushLocked(false)
	}
}

// deliver sends a batch of whole revisions. If it has no events and mark is set, deliver sends a progress mark for w.
func (o *watchSender) deliver(w *watch, b kv.WatchBatch, mark bool) {
	events := b.Events
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.barrier && b.Revision > o.front {
		n := 0
		for n < len(events) && events[n].Revision <= o.front {
			n++
		}
		front := o.front
		o.queueEventsLocked(w, events[:n], front)
		events = events[n:]
		o.flushLocked(false)
		if o.barrier && o.front == front {
			o.moved.Wait()
		}
	}
	o.queueEventsLocked(w, events, b.Revision)
	if mark && len(b.Events) == 0 && !w.ended && w.reachedLocked(w.sent) {
		o.queueLocked(&pb.WatchResponse{Header: o.s.header(w.sent), WatchId: w.id})
	}
	o.flushLocked(len(o.watches) > 1)
}

// queueEventsLocked queues the remaining events of w up to revision upTo.
func (o *watchSender) queueEventsLocked(w *watch, events []*kv.Event, upTo kv.Revision) {
	if w.ended {
		return
	}
	w.sent, o.front = max(w.sent, upTo), max(o.front, upTo)
	for len(events) > 0 {
		resp := &pb.WatchResponse{Header: o.s.header(upTo), WatchId: w.id, Events: make([]*mvccpb.Event, 0, len(events))}
		size := 0
		for _, e := range events {
			size += w.sizeOf(e)
			if resp.Fragment = w.fragments && size > fragmentBytes && len(resp.Events) > 0; resp.Fragment {
				break
			}
			resp.Events = append(resp.Events, eventOf(e, w.previous))
		}
		events = events[len(resp.Events):]
		o.queueLocked(resp)
	}
}

func eventOf(e *kv.Event, previous bool) *mvccpb.Event {
	out := &mvccpb.Event{Kv: keyValue(&e.Item)}
	if e.Type != kv.EventPut {
		out.Type, out.Kv.ModRevision = mvccpb.Event_DELETE, int64(e.Revision)
	}
	if previous {
		out.PrevKv = keyValue(e.Previous)
	}
	return out
}

// serveProgress sends a progress mark for all watches each time that it is asked, until ctx ends.
//
// It first lets each watch reach the node's revision, without holding back any. Only then does a barrier stop the watches
// that are ahead, until the others have drawn level. So a watch that is far behind delays the mark, but no events.
func (o *watchSender) serveProgress(ctx context.Context, asked <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-asked:
		}
		for marked := false; !marked && o.catchUp(ctx); {
			marked = o.mark(ctx)
		}
	}
}

// catchUp waits until each watch has reached its start and the node's current revision. It reports false if ctx ends first.
func (o *watchSender) catchUp(ctx context.Context) bool {
	rev := o.s.newest()
	behind := o.all()
	return o.poll(ctx, func() bool {
		for ; len(behind) > 0; behind = behind[1:] {
			if w := behind[0]; !w.ended {
				goal := max(rev, w.from-1)
				if !w.reachedLocked(goal) {
					return false
				}
				o.front = max(o.front, goal)
			}
		}
		return true
	})
}

// mark sends a progress mark for all watches. It reports false if they have not drawn level within maxBarrier. As in etcd, a
// stream without watches gets no mark.
func (o *watchSender) mark(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, maxBarrier)
	defer cancel()
	defer func() {
		o.mu.Lock()
		defer o.mu.Unlock()
		o.barrier = false
		o.moved.Broadcast()
		o.flushLocked(false)
	}()
	return o.poll(ctx, func() bool {
		o.barrier = true
		for _, w := range o.watches {
			if !w.reachedLocked(o.front) {
				return false
			}
		}
		if len(o.watches) > 0 {
			o.queueLocked(&pb.WatchResponse{Header: o.s.header(o.front), WatchId: noWatch})
		}
		return true
	})
}

// reachedLocked reports whether a mark for rev is true for w, without waking it. A mark before the start of w would make
// the client resume too early.
func (w *watch) reachedLocked(rev kv.Revision) bool {
	if w.sent < rev {
		w.sent = max(w.sent, min(w.Position(), rev)) // a watch calls Next only after it has sent the last batch
	}
	return w.sent >= rev && rev >= w.from-1
}

// poll calls done with the lock held, until it reports true or ctx ends.
func (o *watchSender) poll(ctx context.Context, done func() bool) bool {
	for pause := minPoll; ctx.Err() == nil; pause = min(2*pause, maxPoll) {
		o.mu.Lock()
		ok := done()
		o.mu.Unlock()
		if ok {
			return true
		}
		wait.For(ctx, pause)
	}
	return false
}
