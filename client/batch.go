package client

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// loneCalls is the number of concurrent calls up to which each goes alone, at once.
	loneCalls = 4
	// gatherTime is the longest time for which a batch waits for the one before it.
	gatherTime = time.Millisecond
	// slowBatch is the age of a batch from which its calls watch their own deadlines.
	slowBatch = 50 * time.Millisecond
	// smallBytes bounds the key and the value of a call in a batch.
	smallBytes = 16 << 10
	// A batch is full with batchCalls calls or batchBytes bytes. A further line, with all bytes escaped, stays within the node's limit.
	batchCalls = 128
	batchBytes = wire.MaxBatchBytes / 4
	// From fewCalls calls on, a batch is also full with half of the calls in progress. The node then serves one half while the
	// callers of the other half run.
	fewCalls = 16
	// An endpoint gets no batches for shortBreak after one has failed or returned a big value, and for longBreak if it lacks the route.
	shortBreak = time.Second
	longBreak  = time.Minute
)

// batcher lets the first attempts of concurrent calls share requests. It sits below the retry loop: a call gets the response that
// it would have got alone, and is retried alone.
type batcher struct {
	// calls counts the calls in progress that may be batched.
	calls atomic.Int32
	// reading is 1 plus the index of the endpoint at which reads are gathering, or 0.
	reading atomic.Int32
	// readers has the idle *bufio.Reader values for responses, which live briefly.
	readers sync.Pool

	mu sync.Mutex
	// reads and writes have separate batches, because writes take longer.
	reads, writes lane
}

type lane struct {
	// open has the batch that is gathering calls for each endpoint, or nil.
	open []*batch
	// last is closed when the batch that was sent last has ended. It is nil before the first one.
	last <-chan struct{}
	// resume has the time from which each endpoint gets batches again. reads and writes share it.
	resume []time.Time
}

// batch is one request that carries calls. batcher.mu guards calls and bytes while it is open.
type batch struct {
	lane     *lane
	endpoint int
	calls    []*sharedCall
	bytes    int
	full     chan struct{}
	ended    chan struct{}
	// slow is closed at slowAt, unless the batch has ended.
	slow   chan struct{}
	slowAt time.Time
	// waiting counts the calls that still wait for a result. cancel ends the request.
	waiting atomic.Int32
	cancel  context.CancelFunc
}

type sharedCall struct {
	line []byte
	// taken is set once, either by the batch to send the call, or by the caller to withdraw it.
	taken atomic.Bool
	// released is set once batch.waiting no longer counts the call.
	released atomic.Bool
	done     chan *sharedResult
	// result is the batch's until it is sent to done. Its body has the pieces of the response so far.
	result sharedResult
	ended  bool // only the batch's goroutine uses it
}

// sharedResult has a response, or the reason why it was lost. With neither, the call was certainly not executed and must go alone.
type sharedResult struct {
	response
	lost   error
	resent bool
}

// newBatcher returns nil if the client must not batch. A transport of the caller may depend on the path or the context of each call.
func newBatcher(cfg *Config) *batcher {
	if h := cfg.HTTPClient; h != nil && h.Transport != nil {
		if _, standard := h.Transport.(*http.Transport); !standard {
			return nil
		}
	}
	if cfg.DisableBatching {
		return nil
	}
	n := len(cfg.Endpoints)
	resume := make([]time.Time, n)
	return &batcher{
		reads:  lane{open: make([]*batch, n), resume: resume},
		writes: lane{open: make([]*batch, n), resume: resume},
	}
}

// busy reports whether a further call would go in a batch. q may be nil.
func (q *batcher) busy() bool { return q != nil && q.calls.Load() >= loneCalls }

func (q *batcher) laneOf(r *apiCall) *lane {
	if r.write {
		return &q.writes
	}
	return &q.reads
}

// gathering returns the index of the endpoint at which reads are gathering, or -1. q may be nil.
func (q *batcher) gathering() int {
	if q == nil {
		return -1
	}
	return int(q.reading.Load()) - 1
}

// small reports whether r, a request for one key or job, fits a line of a batch.
func (r *apiCall) small() bool {
	size := len(r.path) + len(r.once) + len(r.body)
	for _, v := range r.query {
		size += len(v[0])
	}
	unusual := func(c rune) bool { return c < ' ' || c > '~' }
	for _, v := range r.header {
		size += len(v[0])
		if strings.ContainsFunc(v[0], unusual) {
			return false
		}
	}
	return size <= smallBytes && !strings.ContainsFunc(r.once, unusual)
}

// share makes the first attempt of r in a batch. The attempt ends with ctx, or at end. shared is false if r was certainly not
// executed and must go alone.
func (c *Client) share(ctx context.Context, i int, r *apiCall, end time.Time) (a *response, v verdict, shared bool) {
	first := r.batchable && c.batcher != nil
	r.batchable = false
	if !first || c.batcher.calls.Load() <= loneCalls || ctx.Err() != nil || httptrace.ContextClientTrace(ctx) != nil || !r.small() || !c.responsive(i) {
		return nil, v, false
	}
	path := cmp.Or(r.rawPath, r.path) + "?" + r.encodeQuery(end)
	l := wire.BatchLine{Method: r.method, Path: path, Headers: make(wire.BatchHeaders, 0, 4).Append(r.header), Body: r.body}
	if r.once != "" {
		l.Headers = append(l.Headers, wire.BatchHeader{Name: headerIdempotencyKey, Value: r.once})
	}
	call := &sharedCall{line: l.AppendCall(make([]byte, 0, 48+96*len(l.Headers)+len(path)+len(r.body)*4/3)), done: make(chan *sharedResult, 1)}
	b := c.join(i, c.batcher.laneOf(r), call)
	if b == nil {
		return nil, v, false
	}
	res, err := b.await(ctx, call, end)
	if err != nil {
		if b.release(call) {
			b.cancel() // the last caller has given up
		}
		if call.taken.CompareAndSwap(false, true) {
			return nil, verdict{err: transportError(c.endpoints[i].Redacted(), r, false, err)}, true
		}
		select {
		case res = <-call.done:
		default:
			res = &sharedResult{lost: err}
		}
	}
	switch {
	case res.lost != nil:
		if r.stranded != nil {
			*r.stranded = true
		}
		lost := transportError(c.endpoints[i].Redacted(), r, true, res.lost)
		return nil, verdict{err: lost, sent: true, resent: res.resent}, true
	case res.status == 0:
		return nil, v, false
	}
	v = verdict{sent: true, resent: res.resent}
	v.err, v.foreign = r.checkResponse(&res.response)
	return &res.response, v, true
}

// await waits for the result of call until ctx ends, or until end. Most batches end before they are slow, so most calls need no timer.
func (b *batch) await(ctx context.Context, call *sharedCall, end time.Time) (*sharedResult, error) {
	if end.After(b.slowAt) {
		select {
		case res := <-call.done:
			return res, nil
		case <-wait.DeadlineParent(ctx).Done():
		case <-b.slow:
		}
	}
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	select {
	case res := <-call.done:
		return res, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// responsive reports whether a node has responded at endpoint i, and it has not failed since.
func (c *Client) responsive(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[i] != "" && c.failed[i].IsZero()
}

// join adds call to the open batch for endpoint i, and opens one if necessary. It returns nil if the endpoint gets no batches.
func (c *Client) join(i int, l *lane, call *sharedCall) *batch {
	q := c.batcher
	q.mu.Lock()
	defer q.mu.Unlock()
	b, write := l.open[i], l != &q.reads
	if b == nil {
		if time.Now().Before(l.resume[i]) {
			return nil
		}
		ctx, cancel := context.WithCancel(context.Background())
		b = &batch{
			lane: l, endpoint: i, full: make(chan struct{}), ended: make(chan struct{}), slow: make(chan struct{}),
			slowAt: time.Now().Add(slowBatch), cancel: cancel,
		}
		l.open[i] = b
		if !write {
			q.reading.Store(int32(i) + 1)
		}
		b.waiting.Store(1) // for gather, so that the batch is not canceled while calls can join
		go func() {
			c.sendBatch(ctx, l, b)
			if write {
				c.findLeader()
			}
		}()
	}
	b.waiting.Add(1)
	b.calls, b.bytes = append(b.calls, call), b.bytes+len(call.line)
	if len(b.calls) >= min(max(fewCalls, int(q.calls.Load())/2), batchCalls) || b.bytes >= batchBytes {
		q.sealLocked(l, b)
		close(b.full)
	}
	return b
}

// sealLocked lets no more calls join b.
func (q *batcher) sealLocked(l *lane, b *batch) {
	if l.open[b.endpoint] != b {
		return
	}
	l.open[b.endpoint], l.last = nil, b.ended
	if l == &q.reads {
		q.reading.CompareAndSwap(int32(b.endpoint)+1, 0)
	}
}

// release stops counting call as waiting, once. It reports whether that was the last one.
func (b *batch) release(call *sharedCall) bool {
	return call.released.CompareAndSwap(false, true) && b.waiting.Add(-1) == 0
}

// gather waits while calls join b, seals it, and returns those that were not withdrawn.
func (q *batcher) gather(l *lane, b *batch) (calls []*sharedCall) {
	q.mu.Lock()
	last := l.last
	q.mu.Unlock()
	if last != nil {
		select {
		case <-last:
		case <-b.full:
		case <-time.After(gatherTime):
		}
	}
	runtime.Gosched() // callers that have just got a result are about to call again
	q.mu.Lock()
	q.sealLocked(l, b)
	q.mu.Unlock()
	calls = make([]*sharedCall, 0, len(b.calls))
	for _, call := range b.calls {
		if call.taken.CompareAndSwap(false, true) {
			calls = append(calls, call)
		}
	}
	if b.waiting.Add(-1) == 0 {
		return nil
	}
	return calls
}

// sendBatch gathers and sends b, and gives each of its calls a result.
//
// Invariant (honest outcomes): a call goes alone in the same attempt only if the batch was certainly not executed. Otherwise a
// call without a result has lost its response.
func (c *Client) sendBatch(ctx context.Context, l *lane, b *batch) {
	defer b.cancel()
	defer close(b.ended)
	defer time.AfterFunc(time.Until(b.slowAt), func() { close(b.slow) }).Stop()
	calls := c.batcher.gather(l, b)
	var rest sharedResult
	defer func() {
		for _, call := range calls {
			if !call.ended {
				call.done <- &rest
			}
		}
	}()
	if len(calls) == 0 {
		return
	}
	r := apiCall{method: http.MethodPost, path: wire.BatchPath, header: http.Header{"Content-Type": {wire.NDJSON}},
		body: make([]byte, 0, b.bytes), write: true, forwarded: l != &c.batcher.reads,
		stream: true, heartbeat: true, untimed: true}
	for _, call := range calls {
		r.body = append(r.body, call.line...)
	}
	a, v := c.attempt(ctx, b.endpoint, &r)
	rest.resent = v.resent
	switch {
	case v.err == nil:
		rest.lost = c.receive(ctx, b, a, calls, v.resent)
	case v.resent || v.err.Outcome != kv.OutcomeNotApplied:
		rest.lost = cmp.Or(v.err.Err, errors.New(v.err.Msg))
	}
	if v.foreign || a != nil && (a.status == http.StatusNotFound || a.header.Get(headerNode) == "" || a.stream != nil && a.mediaType() != wire.NDJSON) {
		c.batcher.suspend(b, longBreak)
	} else if (v.err != nil || rest.lost != nil) && ctx.Err() == nil {
		c.batcher.suspend(b, shortBreak)
	}
}

// receive gives each call its response as soon as it has arrived. It returns an error if a call got none.
func (c *Client) receive(ctx context.Context, b *batch, a *response, calls []*sharedCall, resent bool) error {
	defer a.stream.close()
	defer context.AfterFunc(ctx, a.stream.cancel)()
	buffered, _ := c.batcher.readers.Get().(*bufio.Reader)
	if buffered == nil {
		buffered = bufio.NewReaderSize(nil, lineBufferBytes)
	}
	defer c.batcher.readers.Put(buffered)
	buffered.Reset(a.stream.body)
	lines := lineReader{r: buffered}
	node, cluster := a.get(headerNode), a.get(headerCluster)
	level, phase := a.get(headerLevel), a.get(headerStandby)
	var res wire.BatchLine
	for left := len(calls); left > 0; {
		line, err := lines.next()
		if err != nil {
			return err
		}
		err = res.ParseResult(line)
		if err != nil || res.Call < 0 || res.Call >= len(calls) || calls[res.Call].ended || len(calls[res.Call].result.body) > maxBodyBytes {
			return errors.New("the response to a batch cannot be read")
		}
		call := calls[res.Call]
		own := &call.result
		if own.body == nil {
			own.body = res.Body
		} else {
			own.body = append(own.body, res.Body...)
		}
		if res.Status == 0 {
			c.batcher.suspend(b, shortBreak) // big values are cheaper alone
			continue
		}
		if own.body == nil {
			own.body = []byte{}
		}
		res.Headers.Set(headerNode, node)
		res.Headers.Set(headerLevel, level)
		res.Headers.Set(headerCluster, cluster)
		if phase != "" {
			res.Headers.Set(headerStandby, phase)
		}
		call.ended, left = true, left-1
		own.endpoint, own.status, own.listed, own.resent = a.endpoint, res.Status, slices.Clone(res.Headers), resent
		call.done <- own
		if b.release(call) && left > 0 {
			b.cancel() // the other callers have given up
			return ctx.Err()
		}
	}
	// The connection can be used again only after the end of the response.
	defer time.AfterFunc(shortBreak, a.stream.cancel).Stop()
	_, _ = io.Copy(io.Discard, a.stream.body)
	return nil
}

// findLeader asks the endpoints that have never responded for their nodes, if the leader is at none of the others. A busy client
// that only writes would stay with a follower, which has to forward each write.
// It asks once a minute at most.
func (c *Client) findLeader() {
	var unknown []int
	c.mu.Lock()
	if c.leader != "" && !slices.Contains(c.nodes, c.leader) && time.Since(c.searched) > longBreak {
		c.searched = time.Now()
		for i, node := range c.nodes {
			if node == "" {
				unknown = append(unknown, i)
			}
		}
	}
	c.mu.Unlock()
	for _, i := range unknown {
		_, _ = c.probe(context.Background(), i, "/livez", shortBreak) // a success records the node
	}
}

// suspend makes the calls for the lane and the endpoint of b go alone for d.
func (q *batcher) suspend(b *batch, d time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if until := time.Now().Add(d); until.After(b.lane.resume[b.endpoint]) {
		b.lane.resume[b.endpoint] = until
	}
}
