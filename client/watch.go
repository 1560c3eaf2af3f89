package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/url"
	"slices"
	"time"

	"github.com/cenkalti/backoff/v5"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// watchIdle is the time without a line after which the connection of a watch counts as lost. It
// is three times the longest interval between two progress lines of a node.
const watchIdle = 30 * time.Second

// fromKeys is the position of a watch with Initial that needs the current keys.
const fromKeys = 1

// WatchOptions are the options of Watch.
type WatchOptions struct {
	// From is the first revision to return. 0 means the revision after the cluster's newest one
	// when the watch begins.
	From kv.Revision
	// Previous requests the item before each change.
	Previous bool
	// Progress makes Next also return batches without events, at least every 10 s. They report
	// that the watch has reached a later revision.
	Progress bool
	// Attributed requests the time of each change, and its author if the token has the permission audit.
	Attributed bool
	// Initial makes the watch begin with the current keys, unless it can continue at a From above 1.
	// It returns the keys again wherever another watch would end with kv.ErrCompacted. See
	// kv.WatchBatch.Initial. It needs the permission to read.
	Initial bool
	// Match, from kv.Match, restricts the watch to the keys that it selects.
	Match *kv.Patterns
}

// Watcher returns the changes of a range: each change once, in order, and all events of a
// revision together. If a connection or its node fails, the Watcher resumes at another endpoint
// after the last complete revision. It holds at most one revision in memory. Only one goroutine
// may use it, and the caller must close it.
type Watcher struct {
	c    *Client
	keys url.Values // the parameters that name the key, the range or the prefixes
	opts WatchOptions
	// retrying is the function of OnRetry, or nil.
	retrying func(error) error

	// next is the first revision that Next has not returned.
	next   kv.Revision
	stream *lineStream
	// cluster is the id of the cluster to which next belongs, or "" if no node has named it.
	cluster string
	// pending are the events of a revision whose last event has not arrived.
	pending []*kv.Event
	// listing is true while the stream sends the current keys.
	listing bool
	// fresh is true until the first line arrives. Only then may a watch go on after a restore, if it
	// began at the restore's revision.
	fresh bool
	// stuck counts resumptions since the last complete revision or progress line. The first one
	// happens without a pause.
	stuck int
	pause *backoff.ExponentialBackOff
	err   error
}

// Watch starts a watch of r. ctx and Config.Timeout bound only the start. It returns
// kv.ErrCompacted if the history from o.From on is no longer kept.
func (c *Client) Watch(ctx context.Context, r kv.Range, o WatchOptions) (*Watcher, error) {
	keys := url.Values{}
	if key := r.Start; key != "" && r == KeyRange(key) {
		keys.Set("key", key)
	} else {
		setRange(keys, r)
	}
	return c.watch(ctx, keys, o)
}

// WatchPrefixes is Watch for the keys that have one of 1 to 100 prefixes.
func (c *Client) WatchPrefixes(ctx context.Context, prefixes []string, o WatchOptions) (*Watcher, error) {
	if len(prefixes) == 0 {
		return nil, kv.Errorf(kv.CodeInvalidArgument, "the list of prefixes is empty; use Watch for all keys")
	}
	return c.watch(ctx, url.Values{"prefix": slices.Clone(prefixes)}, o)
}

func (c *Client) watch(ctx context.Context, keys url.Values, o WatchOptions) (*Watcher, error) {
	if o.Initial {
		o.From = max(o.From, fromKeys)
	}
	w := &Watcher{c: c, keys: keys, opts: o, next: o.From, fresh: true, pause: backoff.NewExponentialBackOff()}
	w.pause.InitialInterval, w.pause.MaxInterval = firstPause, longestPause
	if err := w.start(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

// Revision returns the revision up to which Next has returned all changes. It is 0 while the keys of
// WatchOptions.Initial are incomplete.
func (w *Watcher) Revision() kv.Revision { return w.next - 1 }

// Next waits for the next revision with changes and returns its events. With
// WatchOptions.Progress it may return a batch without events. A watch that begins at the revision
// of a restore returns a batch with Restored first: data that was read before that revision is out
// of date.
//
// Next retries after failures until ctx ends. A later call then continues the watch. Any other
// error is final. It is kv.ErrCompacted if the watch fell behind the kept history, if a restore
// replaced the data, or if the endpoints lead only to another cluster. The caller must then read all
// data again and start a new watch; kv.Error.OldestRevision is the oldest revision at which it can
// start, or 0 for another cluster.
func (w *Watcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	for w.err == nil {
		if ctx.Err() != nil {
			// The next stream sends the incomplete revision again, so no event is lost.
			w.drop()
			return kv.WatchBatch{}, endOfContext(ctx)
		}
		if w.stream == nil {
			w.resume(ctx)
			continue
		}
		switch line, err := w.stream.next(ctx, watchIdle); {
		case err == nil:
			b := w.take(line)
			if len(b.Events) > 0 || b.Restored || b.Initial {
				return b, nil
			}
			if w.opts.Progress && b.Revision != 0 {
				return b, nil
			}
		case errors.Is(err, kv.ErrTooLarge):
			w.err = err
		case ctx.Err() == nil:
			w.fail()
		}
	}
	return kv.WatchBatch{}, w.err
}

// take handles a line. It returns the batch that the line completes, or the zero batch.
func (w *Watcher) take(line []byte) kv.WatchBatch {
	fresh := w.fresh
	w.fresh = false
	switch l, err := wire.ParseWatchLine(line); {
	case err != nil:
		w.err = errNotAKey(w.stream, err)
	case l.Reset || w.listing && l.Err == nil:
		return w.key(l)
	case l.Event != nil:
		return w.event(l)
	case l.Err != nil && final(l.Err):
		w.err = l.Err
	case l.Err != nil:
		w.fail()
	case l.Restored && fresh && w.opts.From == l.Revision:
		w.next = l.Revision + 1
		return kv.WatchBatch{Revision: l.Revision, Restored: true}
	case l.Restored:
		w.err = &kv.Error{
			Code: kv.CodeCompacted, OldestRevision: l.Revision,
			Msg: "the data was replaced by a restore; read it anew, then watch from the revision after the one that was read",
		}
	default: // progress
		w.stuck = 0
		if len(w.pending) > 0 {
			// The node skipped the rest of a revision. The next stream sends that revision again.
			w.fail()
		} else if l.Revision >= w.next {
			w.next = l.Revision + 1
			return kv.WatchBatch{Revision: l.Revision}
		}
	}
	return kv.WatchBatch{}
}

// key handles the lines from a reset to the end of the current keys. Each key is a batch.
func (w *Watcher) key(l wire.WatchLine) kv.WatchBatch {
	b := kv.WatchBatch{Revision: l.Revision, Initial: true, Reset: l.Reset, Synced: l.Synced}
	switch {
	case l.Reset:
		w.listing, w.next = true, fromKeys
		w.pending = nil
	case l.Synced:
		w.listing, w.next = false, l.Revision+1
		w.stuck = 0
	case l.Event != nil:
		b.Events = []*kv.Event{l.Event}
	default:
		return kv.WatchBatch{}
	}
	return b
}

// event handles an event. It returns the batch of a revision with the revision's last event.
func (w *Watcher) event(l wire.WatchLine) (b kv.WatchBatch) {
	e := l.Event
	if n := len(w.pending); n > 0 && w.pending[n-1].Revision != e.Revision {
		// The previous revision is incomplete. The next stream sends it again.
		w.fail()
		return b
	}
	if e.Revision >= w.next {
		w.pending = append(w.pending, e)
	}
	if !l.Last {
		return b
	}
	w.stuck = 0
	if e.Revision < w.next {
		return b
	}
	b = kv.WatchBatch{Events: w.pending, Revision: e.Revision}
	w.pending, w.next = nil, e.Revision+1
	return b
}

// fail closes the stream like drop and records a failure of its endpoint.
func (w *Watcher) fail() {
	w.c.forget(w.stream.index)
	w.drop()
}

// drop closes the stream and discards the events of an incomplete revision.
func (w *Watcher) drop() {
	if w.stream != nil {
		w.stream.close()
		w.stream = nil
	}
	w.pending, w.listing = nil, false
}

// resume tries once to start a new stream after the last complete revision. It pauses first if
// an earlier resumption made no progress. It sets w.err only if the error is final.
func (w *Watcher) resume(ctx context.Context) {
	if w.stuck++; w.stuck == 1 {
		w.pause.Reset()
	} else if !wait.For(ctx, w.pause.NextBackOff()) {
		return
	}
	switch err := w.start(ctx); {
	case err == nil || ctx.Err() != nil:
	case w.opts.Initial && errors.Is(err, kv.ErrCompacted): // the endpoints lead only to another cluster
		w.cluster, w.next = "", fromKeys
	case final(kv.AsError(err)):
		w.err = err
	case w.retrying != nil:
		w.err = w.retrying(err)
	}
}

// OnRetry makes Next call f after each failure to resume that it would retry. If f returns an error, the watch
// ends with it.
func (w *Watcher) OnRetry(f func(error) error) { w.retrying = f }

// final reports whether a watch that failed with e would also fail at any other node and at any
// later time.
func final(e *kv.Error) bool {
	switch e.Code {
	case kv.CodeNoLeader, kv.CodeNotReady, kv.CodeOverloaded, kv.CodeTimeout, kv.CodeInternal, kv.CodeCorruption:
		return false
	case kv.CodeStandby: // a switch keeps all leases and claims
		return false
	}
	return true
}

func (w *Watcher) start(ctx context.Context) error {
	r := read("/v1/watch")
	r.heartbeat, r.cluster = true, w.cluster
	maps.Copy(r.query, w.keys)
	setMatch(r.query, w.opts.Match)
	setFlag(r.query, "initial", w.opts.Initial)
	setParam(r.query, "from", w.next, formatRevision)
	setFlag(r.query, "previous", w.opts.Previous)
	setFlag(r.query, "attributed", w.opts.Attributed)
	a, err := w.c.open(ctx, r)
	if err != nil {
		return err
	}
	w.stream, w.cluster = a.stream, cmp.Or(w.cluster, a.header.Get(headerCluster))
	if w.next == 0 {
		if a.header.Get("Sett-Revision") == "" {
			w.drop()
			return kv.Errorf(kv.CodeInternal, "%s did not report the revision at which the watch began: is it a Sett node?", a.endpoint)
		}
		w.next = revisionOf(a) + 1
	}
	return nil
}

// Close ends the watch. It is idempotent.
func (w *Watcher) Close() {
	w.drop()
	if w.err == nil {
		w.err = kv.Errorf(kv.CodeInvalidArgument, "the watch is closed")
	}
}
