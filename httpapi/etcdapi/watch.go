package etcdapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/kv"
)

const (
	// noWatch is the watch id of a rejected creation, and of a progress mark for all watches of a stream.
	noWatch = -1
	// eventBytes is the memory of an event and of its message, besides its keys and values.
	eventBytes = 512
)

type watchService struct {
	pb.UnimplementedWatchServer
	s       *Server
	streams atomic.Uint64
	workers atomic.Int64 // of all streams
}

// watchStream is one stream of watches. The handler's goroutine serves its requests, and the watches that don't doze
// take turns on workers. There are many, so a watch that reads old revisions from disk delays no other.
type watchStream struct {
	*watchSender
	turns    turns
	number   uint64
	nextID   int64
	caughtUp bool           // a watch of this stream has asked the leader for the cluster's revision
	running  sync.WaitGroup // counts the watches that doze too
}

// watch is one watch of a stream.
type watch struct {
	replica.Dozer
	call   call
	id     int64
	from   kv.Revision // of its first event, at the earliest
	cancel context.CancelFunc
	resume func()    // gives it a turn
	last   time.Time // of its last response

	previous, fragments, progress, noPuts, noDeletes bool // the client's options

	// All events up to revision sent have their place in the stream. Both fields are guarded by watchSender.mu.
	sent  kv.Revision
	ended bool
}

// Watch serves a stream. Its watches go on after the client has closed its side.
func (ws *watchService) Watch(stream pb.Watch_WatchServer) error {
	ctx, fail := context.WithCancelCause(stream.Context())
	st := &watchStream{watchSender: newWatchSender(ws.s, stream, fail), number: ws.streams.Add(1)}
	st.turns.all, st.turns.limit = &ws.workers, max(minWorkers, ws.s.gate.Shares().Workers/workerBytes)
	defer func() {
		fail(nil)
		for _, w := range st.all() {
			w.stop()
		}
		st.running.Wait()
	}()
	requests, asked := receive(ctx, stream.Recv, fail), make(chan struct{}, 1)
	st.running.Go(func() { st.serveProgress(ctx, asked) })
	for {
		select {
		case <-ctx.Done():
			return ws.s.interruption(ctx, context.Cause(ctx))
		case req, open := <-requests:
			switch {
			case !open:
				requests = nil
			case req.GetCreateRequest() != nil:
				st.create(ctx, req.GetCreateRequest())
			case req.GetCancelRequest() != nil:
				st.cancel(req.GetCancelRequest().GetWatchId())
			case req.GetProgressRequest() != nil && len(asked) == 0: // one mark answers all requests that wait
				asked <- struct{}{}
			}
		}
	}
}

// receive passes on the requests of a stream until ctx ends. It closes the channel when the client closes its side, and
// passes any other error to fail.
func receive[T any](ctx context.Context, recv func() (*T, error), fail context.CancelCauseFunc) <-chan *T {
	requests := make(chan *T)
	go func() { // recv may block until the handler has returned
		req, err := recv()
		for ; err == nil; req, err = recv() {
			select {
			case requests <- req:
			case <-ctx.Done():
				return
			}
		}
		if errors.Is(err, io.EOF) {
			close(requests)
		} else {
			fail(err)
		}
	}()
	return requests
}

// interruption returns the error that ends a stream of watches or renewals. Trouble on this node is Unavailable, after which
// clients resume on another node. They give up after etcd's "no leader", so only those that asked for that error get it.
func (s *Server) interruption(ctx context.Context, err error) error {
	exchangeOf(ctx).conn.noteRejection(err)
	e, ok := errors.AsType[*kv.Error](cmp.Or(s.gate.Stopping(), err))
	switch {
	case !ok || e.Code == kv.CodeUnauthenticated || e.Code == kv.CodeForbidden:
		return err
	case e.Code == kv.CodeNoLeader && slices.Contains(metadata.ValueFromIncomingContext(ctx, rpctypes.MetadataRequireLeaderKey), rpctypes.MetadataHasLeader):
		return rpctypes.ErrGRPCNoLeader
	}
	return status.Error(codes.Unavailable, "sett: "+e.Msg)
}

// create responds to a creation, and starts the watch unless it is rejected.
func (st *watchStream) create(ctx context.Context, req *pb.WatchCreateRequest) {
	q, reason := st.parse(req)
	if reason != "" {
		st.reject(reason)
		return
	}
	w := &watch{
		id: req.GetWatchId(), previous: req.GetPrevKv(), fragments: req.GetFragment(), progress: req.GetProgressNotify(),
		noPuts:    slices.Contains(req.GetFilters(), pb.WatchCreateRequest_NOPUT),
		noDeletes: slices.Contains(req.GetFilters(), pb.WatchCreateRequest_NODELETE),
	}
	life, err := w.open(ctx, st.s, q)
	if err != nil {
		w.cancel()
		switch kv.AsError(err).Code {
		case kv.CodeCompacted: // etcd creates such a watch, and then cancels it
		case kv.CodeUnauthenticated, kv.CodeForbidden, kv.CodeInvalidArgument:
			st.reject(etcdError(err).Error())
			return
		case kv.CodeOverloaded:
			st.reject("sett: " + kv.AsError(err).Msg)
			return
		default:
			st.fail(err)
			return
		}
	}
	if w.id == 0 {
		for st.find(st.nextID) != nil {
			st.nextID++
		}
		w.id = st.nextID
		st.nextID++
	}
	if err != nil {
		st.respond(&pb.WatchResponse{Header: st.s.header(0), WatchId: w.id, Created: true})
		st.respond(st.cancellation(w.id, err))
		return
	}
	st.caughtUp, w.from, w.last = true, cmp.Or(q.From, w.Revision()+1), time.Now()
	step := func() {
		err := st.sendBatch(life, w)
		if err == nil {
			w.await(life)
			return
		}
		defer st.running.Done()
		defer w.call.End()
		defer w.Close()
		defer w.cancel()
		switch kv.AsError(err).Code {
		case kv.CodeCompacted, kv.CodeForbidden, kv.CodeTooLarge:
			st.remove(w, st.cancellation(w.id, err))
		default:
			if life.Err() == nil {
				st.fail(err)
			}
		}
	}
	w.resume = func() { st.turns.add(step) }
	st.add(w, func() {
		st.running.Add(1)
		w.await(life)
	})
}

// await gives w a turn as soon as it has something to do. That turn may be running already when await returns.
func (w *watch) await(ctx context.Context) {
	if !w.Doze(ctx, w.resume) {
		w.resume()
	}
}

// stop makes w end, also if it dozes.
func (w *watch) stop() {
	w.cancel()
	w.Rouse()
}

// parse converts a creation, or returns the reason to reject it.
func (st *watchStream) parse(req *pb.WatchCreateRequest) (q kv.Watch, reason string) {
	q = kv.Watch{
		From: kv.Revision(req.GetStartRevision()), Previous: req.GetPrevKv(),
		Future: true, Unpinned: true, OptionalPrevious: true, Stream: st.number,
	}
	key := req.GetKey()
	if len(key) == 0 {
		key = []byte{0}
	}
	keys, _ := keyRange(key, req.GetRangeEnd())
	if q.Range = shorten(keys); q.Range.Empty() { // unless keys is empty too, the watch is valid and gets no events
		q.Range.End = kv.PrefixEnd(q.Range.Start)
	}
	if q.Range != keys { // the watch must not keep the long bounds
		q.Range = kv.Range{Start: strings.Clone(q.Range.Start), End: strings.Clone(q.Range.End)}
	}
	if req.GetProgressNotify() {
		q.Progress = st.s.cfg.ProgressInterval
	}
	if st.caughtUp { // clients create one watch after the other, so their questions to the leader could share no round
		q.MinRevision = kv.Revision(st.s.answered.Load())
	}
	switch id := req.GetWatchId(); {
	case req.GetStartRevision() < 0:
		reason = rpctypes.ErrCompacted.Error()
	case keys.Empty():
		reason = "mvcc: watcher range is empty"
	case id == noWatch:
		reason = "sett: the watch id -1 stands for all watches; choose another one"
	case id != 0 && st.find(id) != nil:
		reason = "mvcc: duplicate watch ID provided on the WatchStream"
	}
	return q, reason
}

// open begins the watch's call and its watcher. life is the context for Next.
func (w *watch) open(ctx context.Context, s *Server, q kv.Watch) (life context.Context, err error) {
	life, w.cancel = context.WithCancel(ctx)
	if w.call, err = s.beginInTurn(life); err != nil {
		return nil, err
	}
	w.Dozer, life, err = w.call.Session.Watch(ctx, q)
	if err != nil {
		w.call.End()
	}
	return life, err
}

func (st *watchStream) reject(reason string) {
	st.respond(&pb.WatchResponse{Header: st.s.header(0), WatchId: noWatch, Created: true, Canceled: true, CancelReason: reason})
}

// cancel ends a watch at the client's request. As in etcd, an unknown id gets no response.
func (st *watchStream) cancel(id int64) {
	if w := st.find(id); w != nil {
		w.stop()
		st.remove(w, &pb.WatchResponse{Header: st.s.header(0), WatchId: id, Canceled: true})
	}
}

// cancellation returns the last response of a watch that has failed. A revision that is too big counts as compacted:
// etcd's Go client reports no other cause, and its callers then read the keys again.
func (st *watchStream) cancellation(id int64, err error) *pb.WatchResponse {
	e := kv.AsError(err)
	resp := &pb.WatchResponse{Header: st.s.header(0), WatchId: id, Canceled: true}
	resp.CompactRevision = int64(e.OldestRevision)
	if e.Code != kv.CodeCompacted {
		resp.CancelReason = etcdError(err).Error()
	}
	resp.Header.Revision = 0 // clients take a revision for progress
	return resp
}

// sendBatch sends the next events of w, or its progress, if there is any. An error ends the watch.
func (st *watchStream) sendBatch(ctx context.Context, w *watch) error {
	defer w.call.Hold.Release()
	b, err := w.nextRevisions(ctx, st.s.gate.MaxResponseBytes())
	switch {
	case err != nil || b.Revision == 0 || b.Restored && b.Revision < w.from:
		return err
	case b.Restored:
		// The restore's own revision has no events, so a client that resumes must begin after it.
		return &kv.Error{Code: kv.CodeCompacted, OldestRevision: max(b.Revision, w.from+1)}
	}
	// A watch whose events are all filtered out reports its progress too.
	due := len(b.Events) == 0 || w.progress && time.Since(w.last) >= st.s.cfg.ProgressInterval
	if b.Events = slices.DeleteFunc(b.Events, w.filters); due || len(b.Events) > 0 {
		w.last = time.Now()
	}
	if w.call.Hold.Counted() {
		x := exchangeOf(ctx)
		x.holding.Add(1)
		defer x.holding.Add(-1)
	}
	st.deliver(w, b, due)
	return nil
}

// nextRevisions is Next for whole revisions. A watch that accepts fragments needs them too, because clients expect no
// other response between two fragments. The joined parts stay admitted until the caller releases the call's Hold.
//
// It waits for memory without a time limit, because etcd's clients retry no single watch.
func (w *watch) nextRevisions(ctx context.Context, limit int64) (kv.WatchBatch, error) {
	var joined []*kv.Event
	for total := int64(0); ; {
		b, err := w.Next(ctx)
		if errors.Is(err, kv.ErrOverloaded) {
			continue
		}
		if err != nil || b.Restored || !b.Partial && joined == nil {
			return b, err
		}
		var n int64
		for _, e := range b.Events {
			n += int64(w.sizeOf(e))
		}
		joined = append(joined, b.Events...)
		if total += n; total > limit {
			e := kv.Errorf(kv.CodeTooLarge, "the events of one revision would take more than %d MiB of this node's "+
				"memory; watch fewer keys or without prev_kv, or give the node more memory", limit>>20)
			e.OldestRevision = joined[len(joined)-1].Revision + 1
			return b, e
		}
		for err = w.call.Hold.Keep(n); errors.Is(err, kv.ErrOverloaded); {
			err = w.call.Hold.Keep(n)
		}
		w.call.Hold.Drop() // only after Keep, so that the part stays admitted while the watch waits
		if err != nil || !b.Partial {
			b.Events = joined
			return b, err
		}
	}
}

// filters reports whether the client has asked not to get e.
func (w *watch) filters(e *kv.Event) bool {
	if e.Type == kv.EventPut {
		return w.noPuts
	}
	return w.noDeletes
}

// sizeOf returns the memory of an event, which is more than its size in a response.
func (w *watch) sizeOf(e *kv.Event) int {
	n := eventBytes + len(e.Item.Key) + len(e.Item.Value)
	if w.previous && e.Previous != nil {
		n += len(e.Previous.Key) + len(e.Previous.Value)
	}
	return n
}

const (
	// workerBytes is the memory of a worker's stack, and of the batch that no account holds.
	workerBytes = 32 << 10
	minWorkers  = 128
)

// turns runs the steps of a stream's watches, the oldest first. So a change that all watches see takes a bounded number
// of goroutines. It is safe for concurrent use.
//
// A stream always gets one worker, and at most half of those that other streams leave. So a client that doesn't read
// holds up no other.
type turns struct {
	all   *atomic.Int64 // counts the workers of all streams
	limit int64         // of all

	mu    sync.Mutex
	steps []func()
	busy  int64
}

// add makes a worker call step. It doesn't block.
func (t *turns) add(step func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.steps = append(t.steps, step)
	if t.busy == 0 || t.busy < t.limit-t.all.Load() {
		t.busy++
		t.all.Add(1)
		go t.work()
	}
}

func (t *turns) work() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.steps) > 0 {
		step := t.steps[0]
		t.steps[0], t.steps = nil, t.steps[1:]
		t.mu.Unlock()
		step()
		t.mu.Lock()
	}
	t.steps = nil
	t.busy--
	t.all.Add(-1)
}
