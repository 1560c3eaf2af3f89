package client

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"maps"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// uploadPieceBytes is how much of the lines of a load is sent at once, because a node applies small reads in small
// batches.
const uploadPieceBytes = 32 << 10

// LoadResult is the result of a bulk load.
type LoadResult struct {
	// Applied is the number of applied lines.
	Applied uint64
	// Revision is a revision at which all lines are applied.
	Revision kv.Revision
	// SkippedLeased is the number of lines among Applied that stored nothing, because they are leased keys of an export.
	SkippedLeased uint64
	// SkippedExpired is the number of lines among Applied that stored nothing, because their expires_at has passed.
	SkippedExpired uint64
	// SkippedEqual is the number of lines among Applied that stored nothing, because of ImportOptions.SkipEqual.
	SkippedEqual uint64
}

// Load sends lines that the cluster applies in large batches. An item in JSON puts its key, and
// {"delete":KEY} deletes a key. A load is not atomic. It uses constant memory in the client and
// in the node, and it is safe to retry. It fails at a job that the cluster may have finished.
//
// If a load fails, exactly the first kv.Error.Applied lines were applied, unless the outcome is
// kv.OutcomeUnknown. kv.Error.Line is the number of the invalid line. ctx bounds the whole load,
// and Config.Timeout bounds each batch. A load goes to a node that is ready, and fails if that node
// stops responding for about Config.Timeout. If Load returns early, one Read of r may still be in
// progress. r may pause for up to 10 minutes at a time, unless the node is overloaded.
func (c *Client) Load(ctx context.Context, r io.Reader) (LoadResult, error) {
	return c.load(ctx, newUpload(copyOf(r)), uploadHeader(wire.NDJSON, false, false))
}

// Change is a line of a bulk load.
type Change struct {
	// Item is the item to put. The cluster gives it new revisions and a new version.
	Item kv.Item
	// Delete makes the line delete Item.Key instead.
	Delete bool
}

// LoadChanges loads the changes that an iterator yields, like Load. It reads about 32 KiB of changes at a time. If the
// iterator yields an error, LoadChanges stops and returns it; earlier changes may or may not have been applied.
func (c *Client) LoadChanges(ctx context.Context, changes iter.Seq2[Change, error]) (LoadResult, error) {
	return c.ImportChanges(ctx, changes, ImportOptions{})
}

// ImportChanges is LoadChanges with options. Changes are no export, so only Force and SkipEqual have an effect.
func (c *Client) ImportChanges(
	ctx context.Context, changes iter.Seq2[Change, error], o ImportOptions,
) (LoadResult, error) {
	var yielded error
	u := newUpload(func(w io.Writer) error {
		lines := bufio.NewWriterSize(w, uploadPieceBytes)
		for ch, err := range changes {
			switch {
			case err != nil:
				yielded = err
			case ch.Delete:
				_, err = lines.Write(wire.AppendDelete(lines.AvailableBuffer(), ch.Item.Key))
			case ch.Item.Lease != 0: // without its lease the key would never end
				yielded = kv.Errorf(kv.CodeInvalidArgument, "LoadChanges can't attach the key %s to its lease; "+
					"leave the key out, or clear Item.Lease", wire.Quote(ch.Item.Key))
				err = yielded
			default:
				_, err = lines.Write(wire.AppendPut(lines.AvailableBuffer(), &ch.Item))
			}
			if err != nil {
				return err
			}
		}
		return lines.Flush()
	})
	res, err := c.load(ctx, u, o.header())
	<-u.ended // the iterator must not run after the call has returned
	return res, cmp.Or(yielded, err)
}

// uploadHeader returns the header of a load or a restore. Older nodes would reject these options in the query.
func uploadHeader(contentType string, keysOnly, force bool) http.Header {
	return http.Header{
		"Content-Type": {contentType}, "Sett-Keys-Only": {fmt.Sprint(keysOnly)}, "Sett-Force": {fmt.Sprint(force)},
	}
}

func (c *Client) load(ctx context.Context, u *upload, header http.Header) (LoadResult, error) {
	r := apiCall{method: http.MethodPost, path: rangePath, header: header}
	a, err := c.send(ctx, u, &r)
	if err != nil {
		return LoadResult{Applied: kv.AsError(err).Applied}, u.loadError(err)
	}
	var res wire.Loaded
	if err := wire.Unmarshal(a.body, &res); err != nil {
		return LoadResult{}, r.unreadable(a, err)
	}
	return LoadResult(res), nil
}

// send sends r, a write, with u as its body. ctx bounds the whole request, and Config.Timeout the time until a node
// accepts the body.
func (c *Client) send(ctx context.Context, u *upload, r *apiCall) (*response, error) {
	r.write, r.forwarded, r.upload, r.untimed = true, true, u, true
	r.header.Set("Expect", "100-continue")
	query := url.Values{"timeout": {serverTimeout(time.Now().Add(c.timeout)).String()}}
	maps.Copy(query, r.query)
	r.query = query
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	defer u.stop()
	defer context.AfterFunc(ctx, u.stop)()
	defer time.AfterFunc(c.timeout, func() {
		if !u.begun.Load() {
			stop(context.DeadlineExceeded)
		}
	}).Stop()
	return c.doUnbounded(ctx, *r)
}

// loadError adds to the error of a load how far the load came and what to do.
func (u *upload) loadError(err error) error {
	e := *kv.AsError(err)
	if cause := u.failed.Load(); cause != nil && e.Line == 0 {
		e.Restate("the input can't be read: %v", *cause)
	}
	switch {
	case e.Line != 0: // the line must be corrected first
	case e.Applied > 0:
		e.Msg += fmt.Sprintf("; %d lines were loaded, and loading them again does no harm", e.Applied)
	case e.Code == kv.CodeOutcomeUnknown:
		e.Msg += "; loading the same lines again does no harm"
	}
	return &e
}

// upload is a request body that can be read only once. It records whether the transport has
// started to read it, because a request with an unread body can go to another endpoint.
//
// The caller's input may block for any time, and the transport ends a request only after a read of
// its body has returned. Therefore a goroutine runs write. It starts with the first read of the
// body and ends after stop, at its next write.
type upload struct {
	write func(io.Writer) error // produces the body
	pr    *io.PipeReader
	pw    *io.PipeWriter
	once  sync.Once
	begun atomic.Bool // changes only under mu
	ended chan struct{}
	// failed is the error of the input with which write ended.
	failed atomic.Pointer[error]
	// sent counts the bytes that the transport has read, and awaitsInput is true while it waits for more.
	sent        atomic.Int64
	awaitsInput atomic.Bool
	created     time.Time

	mu sync.Mutex
	// loan is the only body that may start to read, or nil.
	loan *uploadBody
}

// uploadBody is the body of one attempt to send an upload. The transport may read it after the attempt has ended. It must
// not take the first bytes then, or the next attempt would send only the rest.
type uploadBody struct{ u *upload }

// lend returns the body for an attempt. The caller must call recall when the attempt has a response or has failed.
func (u *upload) lend() io.ReadCloser {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.loan = &uploadBody{u}
	return u.loan
}

// recall makes reads of the lent body fail, unless they have begun. Afterwards begun is final for the attempt.
func (u *upload) recall() {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.begun.Load() {
		u.loan = nil
	}
}

func newUpload(write func(io.Writer) error) *upload {
	u := &upload{write: write, ended: make(chan struct{}), created: time.Now()}
	u.pr, u.pw = io.Pipe()
	return u
}

// copyOf returns the write function of an upload with the content of r.
func copyOf(r io.Reader) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.Copy(w, r)
		return err
	}
}

func (b *uploadBody) Read(p []byte) (int, error) {
	if !b.u.start(b) {
		return 0, io.ErrClosedPipe
	}
	b.u.awaitsInput.Store(true)
	defer b.u.awaitsInput.Store(false)
	n, err := b.u.pr.Read(p)
	b.u.sent.Add(int64(n))
	return n, err
}

// Close ends a Read that waits for the input. Over HTTP/2, an early response would otherwise wait for it too. An unread
// upload stays open for another attempt.
func (b *uploadBody) Close() error {
	b.u.mu.Lock()
	defer b.u.mu.Unlock()
	if b.u.loan == b && b.u.begun.Load() {
		b.u.stop()
	}
	return nil
}

// progress returns the number for Client.supervise. A wait for the input is not the node's fault, so it changes the
// number before longestStall.
func (u *upload) progress() int64 {
	n := u.sent.Load()
	if u.awaitsInput.Load() {
		n += int64(time.Since(u.created) / (longestStall / 2))
	}
	return n
}

// start reports whether b may read, and starts the goroutine for its first read.
func (u *upload) start(b *uploadBody) bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.loan != b {
		return false
	}
	u.once.Do(func() {
		u.begun.Store(true)
		go func() {
			defer close(u.ended)
			err := u.write(u.pw)
			if err != nil && !errors.Is(err, io.ErrClosedPipe) {
				u.failed.Store(&err)
			}
			u.pw.CloseWithError(err)
		}()
	})
	return true
}

// stop ends a blocked read of the body and prevents further reads.
func (u *upload) stop() {
	u.once.Do(func() { close(u.ended) })
	_ = u.pr.Close() // never fails
}
