package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

// watchPieceBytes is about the size of the pieces in which events are sent. Each of ten thousand slow watchers may
// hold one piece in memory.
const watchPieceBytes = 16 << 10

func (s *Server) getWatch(ctx context.Context, x *exchange) error {
	q, err := x.parseWatch(ctx)
	if err != nil {
		return err
	}
	w, life, err := x.session.Watch(ctx, q)
	if err != nil {
		return err
	}
	defer w.Close()

	f := newFeed(x, q.Previous)
	if q.Initial {
		f.idSuffix = "@" + s.clusterID()
	}
	if !f.begin() {
		return nil
	}
	if f.sse && q.From == 0 && !q.Initial {
		// An EventSource can't read Sett-Revision. Without an id it would reconnect at a later revision, and miss changes.
		f.mark("progress", w.Revision(), wire.AppendProgress)
	}
	f.flush()
	f.run(life, w, q.From)
	return nil
}

// parseWatch parses the query and the headers of a watch.
func (x *exchange) parseWatch(ctx context.Context) (q kv.Watch, err error) {
	p := x.params
	q = kv.Watch{Previous: p.flag("previous"), Attributed: p.flag("attributed"), Progress: x.s.cfg.WatchProgress}
	q.Initial = p.flag("initial")
	if q.Initial && p.has("since") {
		return q, badParam("since", "a watch begins at a time or with the initial keys; give one of the two")
	}
	err = x.parseWatched(&q)
	from, badFrom := p.revision("from", "revisions begin at 1; leave it out to watch from now on")
	last, _, badLast := singleHeader(x.r.Header, "Last-Event-ID")
	if err := cmp.Or(err, badFrom, badLast); err != nil {
		return q, err
	}
	if last == "" {
		q.From, err = x.revisionSince(ctx, from)
		return q, err
	}
	position, cluster, named := strings.Cut(last, "@")
	n, err := input.Revision(position)
	if err != nil || named && !q.Initial || n == ^uint64(0) {
		return q, kv.Errorf(kv.CodeInvalidArgument, "Last-Event-ID %s is not a revision; send the id of the last event", quote(last))
	}
	if !named || cluster == x.s.clusterID() { // the revisions of another cluster are unrelated
		q.From = kv.Revision(n) + 1
	}
	return q, nil
}

// maxWatchPrefixes bounds the prefixes of one watch.
const maxWatchPrefixes = 100

// parseWatched sets the fields of q that select keys.
func (x *exchange) parseWatched(q *kv.Watch) (err error) {
	p := x.params
	switch prefixes := p.all("prefix"); {
	case p.has("key"):
		key, badKey := x.key()
		q.Range = kv.Range{Start: key, End: key + "\x00"}
		return cmp.Or(p.reject("it does not go with key; watch a key or a range", rangeParams()...), badKey)
	case len(prefixes) <= 1:
		q.Range, q.Match, err = p.rangeOf()
		return err
	case len(prefixes) > maxWatchPrefixes || slices.Contains(prefixes, ""):
		return badParam("prefix", "a watch takes up to %d prefixes, and none of several may be empty", maxWatchPrefixes)
	default:
		q.SetPrefixes(prefixes[0], prefixes[1:]...)
		q.Match, err = p.patterns()
		for _, r := range q.Ranges() {
			err = cmp.Or(err, r.Check())
		}
		return cmp.Or(err, p.reject("it does not go with prefix; give one or the other", "start", "end"))
	}
}

// feed sends the events of a watch to one client.
type feed struct {
	pieces   // its buf is from the pool, while events are being sent
	sse      bool
	previous bool
	idSuffix string    // follows the revision in the id of an event
	marked   time.Time // of the last mark
}

func newFeed(x *exchange, previous bool) *feed {
	return &feed{pieces: pieces{x: x, size: watchPieceBytes}, sse: wantsEvents(x.r.Header), previous: previous}
}

// begin sends the headers, and reports whether the response has a body.
func (f *feed) begin() bool {
	h := f.x.Header()
	h.Set("Content-Type", ndjson)
	if f.sse {
		h.Set("Content-Type", eventStream)
		h.Set("Cache-Control", "no-store, no-transform") // a proxy that compresses text would hold the events back
	}
	h.Set("Vary", "Accept")
	h.Set("X-Accel-Buffering", "no") // tells proxies to pass events on at once
	f.x.WriteHeader(http.StatusOK)
	return f.x.r.Method != http.MethodHead
}

// run sends the events of w until the watch, the client or the server ends it. from is the revision that the client
// asked for, or 0 for the newest.
func (f *feed) run(ctx context.Context, w request.Watcher, from kv.Revision) {
	f.marked = time.Now()
	for f.err == nil {
		b, err := w.Next(ctx)
		if err != nil {
			if f.x.r.Context().Err() == nil {
				f.fail(err)
			}
			return
		}
		buffers := &f.x.s.eventBuffers
		if !f.x.call.Hold.Counted() { // all watchers may hold such a batch at once
			buffers = &f.x.s.smallBuffers
		}
		pooled := buffers.get()
		f.buf = *pooled
		if b.Initial {
			f.keys(b)
		} else {
			f.changes(b)
		}
		f.flush()
		*pooled, f.buf = f.buf, nil
		buffers.put(pooled)
		if b.Restored && b.Revision != from {
			return // the client must read the data again
		}
	}
}

// changes sends a batch of changes.
func (f *feed) changes(b kv.WatchBatch) {
	for i, e := range b.Events {
		last := i == len(b.Events)-1
		f.event(e, last && !b.Partial || !last && b.Events[i+1].Revision != e.Revision)
	}
	switch {
	case b.Restored:
		f.mark("restored", b.Revision, wire.AppendRestored)
	case !b.Partial && (len(b.Events) == 0 || time.Since(f.marked) >= f.x.s.cfg.WatchProgress):
		// A watch with events in every batch reports its progress too.
		f.mark("progress", b.Revision, wire.AppendProgress)
	}
}

// keys sends a batch of current keys. The id is 0 until they are complete, so a client that loses the connection before
// that gets all of them again.
func (f *feed) keys(b kv.WatchBatch) {
	for _, e := range b.Events {
		f.event(e, false)
	}
	mark := func(kind string, id kv.Revision) {
		f.mark(kind, id, func(buf []byte, _ kv.Revision) []byte { return wire.AppendMark(buf, kind, b.Revision) })
	}
	switch {
	case b.Reset:
		mark("reset", 0)
	case b.Synced:
		mark("synced", b.Revision)
	case len(b.Events) == 0 && time.Since(f.marked) >= f.x.s.cfg.WatchProgress:
		mark("loading", 0)
	}
}

// event sends one event. last is set for the last event of a revision.
func (f *feed) event(e *kv.Event, last bool) {
	slot := 0
	if f.previous {
		slot = 1
	}
	f.buf = f.head(e.Type.String(), e.Revision, last)
	if len(e.Item.Value) > watchPieceBytes || e.Previous != nil && len(e.Previous.Value) > watchPieceBytes {
		f.buf = wire.AppendEvent(f.buf, e, f.previous, f.spill)
	} else {
		f.buf = append(f.buf, e.Memo(slot, func(e *kv.Event) []byte {
			size := 160 + len(e.Item.Key) + len(e.Item.Value) + len(e.Item.Value)/8
			return wire.AppendEvent(make([]byte, 0, size), e, f.previous, nil)
		})...)
	}
	f.buf = f.spill(append(append(f.buf, wire.EventEnd(last)...), f.tail()...))
}

// head appends what precedes a line's JSON to buf, and tail returns what follows it. rev becomes the event's id if withID is set.
func (f *feed) head(kind string, rev kv.Revision, withID bool) []byte {
	if !f.sse {
		return f.buf
	}
	buf := append(append(f.buf, "event: "...), kind...)
	if withID {
		buf = strconv.AppendUint(append(buf, "\nid: "...), uint64(rev), 10)
		buf = append(buf, f.idSuffix...)
	}
	return append(buf, "\ndata: "...)
}

func (f *feed) tail() string {
	if f.sse {
		return "\n\n"
	}
	return "\n"
}

// mark sends a line about revision rev that is no event of a key.
func (f *feed) mark(kind string, rev kv.Revision, line func([]byte, kv.Revision) []byte) {
	f.buf = append(line(f.head(kind, rev, true), rev), f.tail()...)
	f.marked = time.Now()
}

// fail sends the error that ends the watch.
func (f *feed) fail(err error) {
	p, e := f.x.problemOf(cmp.Or(f.x.s.gate.Stopping(), err))
	f.x.logProblem(e, http.StatusOK)
	f.buf = append(append(f.head("error", 0, false), watchFailure(p)...), f.tail()...)
	f.flush()
}

const (
	eventStream = "text/event-stream"
	watchPath   = "/v1/watch"
	// These bound the delay after which an EventSource retries. It keeps that delay for all later reconnections.
	minEventRetry = time.Second
	maxEventRetry = 5 * time.Second
)

// wantsEvents reports whether a watch is to be sent as server-sent events.
func wantsEvents(h http.Header) bool { return prefers(h.Values("Accept"), eventStream, ndjson) }

// isEventSource reports whether a watch is that of an EventSource. Browsers send no-cache with each of its requests, and an
// id with those that resume, which counts in case a proxy removes the former. Other readers of events can act on a status.
func isEventSource(h http.Header) bool {
	return wantsEvents(h) && (h.Get("Last-Event-ID") != "" || strings.Contains(h.Get("Cache-Control"), "no-cache"))
}

// failsAsEvent reports whether a request that fails with status gets 200 and an error event instead. A browser's EventSource
// never reconnects after another status than 200, so it gets one only if a retry would fail too.
func failsAsEvent(r *http.Request, status int) bool {
	temporary := status == http.StatusTooManyRequests || status >= http.StatusInternalServerError
	path := r.URL.EscapedPath()
	stream := path == watchPath || strings.HasPrefix(path, electionPrefix) && strings.HasSuffix(path, observeSuffix)
	return temporary && r.Method == http.MethodGet && stream && isEventSource(r.Header)
}

// watchFailure returns the JSON of the line that ends a watch with p.
func watchFailure(p *wire.Problem) []byte {
	text, _ := wire.Marshal(wire.WatchFailure{Type: "error", Code: p.Code, Detail: p.Detail, OldestRevision: p.OldestRevision}) // strings and numbers always marshal
	return text
}

// retryEvent returns a whole stream of events that reports p and makes the client reconnect after a delay.
func retryEvent(p *wire.Problem, delay time.Duration) []byte {
	delay = min(max(delay, minEventRetry), maxEventRetry)
	return fmt.Appendf(nil, "retry: %d\nevent: error\ndata: %s\n\n", delay.Milliseconds(), watchFailure(p))
}

// writeFailure responds with err: as an event if failsAsEvent says so, otherwise as a problem.
func (x *exchange) writeFailure(err error) {
	p, e := x.problemOf(err)
	if x.status != 0 || x.body.unread() || !failsAsEvent(x.r, p.Status) {
		x.writeProblem(err)
		return
	}
	x.failure, x.asEvent = e, true
	x.logProblem(e, p.Status)
	_ = x.writeBytes(p.Status, eventStream, retryEvent(p, e.RetryAfter)) // it returns nil
}
