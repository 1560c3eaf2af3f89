package httpapi

import (
	"errors"
	"io"
	"net/http"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/settkv/sett/httpapi/gate"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// firstReadBytes is the size of the first buffer, and of the first reservation, for a big body or one without a
// Content-Length. Memory grows with the bytes that arrive, not with the announced length.
const firstReadBytes = 64 << 10

// uploadPause is how long a bulk load or a restore may send nothing.
const uploadPause = 10 * time.Minute

// bodyState is the request's body with a minimum rate. The client has progressTimeout to send each ProgressBytes,
// and must send the whole body before the request's deadline. The HTTP server removes the last read deadline at the end
// of the body.
//
// An upload, which is a bulk load or a restore, is only as fast as its source: a pipe may pause, and a backup may have
// millions of expired keys between two live ones. So an upload needs the minimum rate only while other calls wait for
// memory or a slot. Otherwise it ends after uploadPause without a byte.
type bodyState struct {
	x       *exchange
	src     io.ReadCloser
	left    int         // bytes of the current piece of ProgressBytes
	renewed time.Time   // when the read deadline of an upload last moved
	last    time.Time   // end of the last Read of a body without a deadline
	eof     atomic.Bool // the whole body has been read
	err     error       // of the read from the client that failed
	// client is nil until the first Read.
	client *gate.Transfer
	// begun is set by the first Read, which asks a client that sent Expect: 100-continue for the body.
	begun bool
	// stop, if not nil, is closed to end reading.
	stop chan struct{}
	// aside is closed when the goroutine that still reads a rejected body ends. It is nil if there is no such goroutine.
	aside <-chan struct{}
}

var errBodyStopped = errors.New("reading of the body was stopped")

// unread reports whether some of the body has not been read.
func (b *bodyState) unread() bool { return b.aside != nil || !b.eof.Load() }

// readAside runs read, which reads the body, in a goroutine. The caller must call end when it needs no more of the body.
//
// end closes stop but does not interrupt a Read that waits for the client. Only a read deadline could interrupt it. If
// the body ended at the same moment, the deadline would hit the server's own read on the connection and so cancel all
// later requests on it. Instead, the response is sent first, the connection closes with the response, and finish waits
// for read.
func (b *bodyState) readAside(read func()) (end func()) {
	done := make(chan struct{})
	b.stop = make(chan struct{})
	go func() {
		defer close(done)
		read()
	}()
	return func() {
		close(b.stop)
		if !b.eof.Load() {
			b.aside = done
			return
		}
		<-done
	}
}

// awaitReader waits for the goroutine that still reads a rejected body. It sends the response first, because the client may
// be waiting for it.
func (x *exchange) awaitReader() {
	_ = x.flush() // if the client is gone, the read ends too
	wait := lingerTime
	if x.r.ProtoMajor > 1 {
		wait = lingerPause
	}
	_ = x.ctl.SetReadDeadline(time.Now().Add(wait)) // for linger; a recorder in a test has none
	<-x.body.aside
}

// Read implements io.Reader.
func (b *bodyState) Read(p []byte) (int, error) {
	if b.eof.Load() {
		return 0, io.EOF
	}
	if b.err != nil { // a new deadline would undo an eviction
		return 0, b.err
	}
	b.begun = true
	upload := b.x.call.Uploading()
	if upload && time.Since(b.last) > time.Second {
		b.left = 0 // the handler did not read for a while, so the piece may be overdue
	}
	if b.left <= 0 {
		if err := b.x.call.TokenErr(); err != nil {
			return 0, err
		}
		d := time.Now().Add(b.x.progressTimeout())
		if end := b.x.call.Start.Add(b.x.call.Timeout); !upload && end.Before(d) {
			d = end
		}
		if upload {
			b.transfer().SetDue(d)
		} else {
			_ = b.x.ctl.SetReadDeadline(d) // a recorder in a test has none
		}
		b.left = ProgressBytes
	}
	if upload && time.Since(b.renewed) > time.Second {
		b.renewed = time.Now()
		_ = b.x.ctl.SetReadDeadline(b.renewed.Add(uploadPause)) // a recorder in a test has none
	}
	// awaitReader sets its deadline after stop was closed. So either this check sees the closed stop, or the read ends at
	// that deadline.
	select {
	case <-b.stop:
		return 0, errBodyStopped
	default:
	}
	n, err := b.receive(p[:b.x.call.Allowance(len(p))])
	b.left -= n
	b.x.call.Received(n, b.pause, b.stop)
	if upload {
		b.last = time.Now()
	}
	if err != nil {
		b.eof.Store(errors.Is(err, io.EOF))
		b.err = err
	}
	return n, err
}

// receive reads from the client. If that stalls while other calls wait for memory, the read fails as at its deadline.
func (b *bodyState) receive(p []byte) (int, error) {
	b.transfer().Wait()
	defer b.client.Done()
	return b.src.Read(p)
}

func (b *bodyState) transfer() *gate.Transfer {
	x := b.x
	if b.client == nil {
		evict := func() { _ = x.ctl.SetReadDeadline(time.Unix(1, 0)) } // a recorder in a test has none
		b.client = x.s.gate.NewTransfer(gate.TransferConfig{Evict: evict, Link: x.http2.Requests()})
	}
	return b.client
}

// grow admits n more bytes between two reads. A wait for memory doesn't count for the client's rate.
func (b *bodyState) grow(n int64) error {
	b.pause()
	return b.x.admitBody(n)
}

// admitBody admits n bytes for a body that is still arriving. Short ones may use all of the memory for requests.
func (x *exchange) admitBody(n int64) error {
	if length := x.r.ContentLength; length >= 0 && length <= budget.FreeBytes {
		return x.call.Grow(n)
	}
	return gate.AwaitBody(x.call.Memory(), func() error { return x.call.Grow(n) })
}

// pause removes the read deadline until the next Read. Over HTTP/2 it would end the stream while the handler waits.
func (b *bodyState) pause() {
	_ = b.x.ctl.SetReadDeadline(time.Time{}) // a recorder in a test has none
	b.left, b.renewed = 0, time.Time{}
}

// Close implements io.Closer. It does nothing, because the HTTP server closes the body.
func (b *bodyState) Close() error { return nil }

const (
	// lingerBytes and lingerTime bound how much of a rejected body is still read and discarded, and for how long. The
	// bytes are those of the biggest request that a cluster can allow, so a client just beyond a limit gets its response.
	lingerBytes = kv.MaxRequestBytesBound
	lingerTime  = 2 * time.Second
	lingerPause = 100 * time.Millisecond // over HTTP/2, see untilPause
)

// rejectBody prepares a response that is sent before the whole body was read. Over HTTP/1 the connection closes after the
// response, and a read deadline bounds the server's attempt to read the rest. Over HTTP/2 only the stream ends.
func (x *exchange) rejectBody() {
	if x.part != nil {
		return
	}
	if x.r.ProtoMajor == 1 {
		x.Header().Set("Connection", "close")
		_ = x.ctl.SetReadDeadline(time.Now().Add(lingerTime)) // a recorder in a test has none
	}
	x.rejected = true
}

// linger reads and discards more of a rejected body after the response was sent. A client that sends its whole body before
// it reads would otherwise see a connection reset instead of the response.
func (x *exchange) linger() {
	if x.r.Header.Get("Expect") != "" && !x.body.begun { // the client waits for the response and sends nothing
		return
	}
	if err := x.flush(); err != nil {
		return
	}
	if x.r.ProtoMajor > 1 {
		// One connection can have hundreds of such streams, so they count as requests in flight.
		place := budget.Grant{Account: x.s.gate.Calls}
		if place.Grow(1) != nil {
			return
		}
		defer place.Release()
	}
	end := time.Now().Add(lingerTime)
	if err := x.ctl.SetReadDeadline(end); err != nil {
		return // without a deadline it could take for ever
	}
	rest := io.LimitReader(x.body.src, lingerBytes)
	if x.r.ProtoMajor > 1 {
		rest = &untilPause{x.ctl, rest, end}
	}
	_, _ = io.Copy(io.Discard, rest) // an error does not matter: the response is out
}

// untilPause reads until the client pauses, or end. Over HTTP/2 a response ends only when the
// handler returns, and some clients stop sending when they see an error and wait for that end.
// Others, such as curl, send on, and drop the response if the stream is reset meanwhile.
type untilPause struct {
	ctl *http.ResponseController
	r   io.Reader
	end time.Time
}

func (u *untilPause) Read(p []byte) (int, error) {
	if err := u.ctl.SetReadDeadline(time.Now().Add(min(lingerPause, time.Until(u.end)))); err != nil {
		return 0, err
	}
	return u.r.Read(p)
}

// readBody admits extra bytes and reads the whole body, which may have at most limit bytes. The bytes stay admitted until the
// request ends. It checks the Content-Length, and waits until that fits, before it reads. So a client that sent
// Expect: 100-continue gets a rejection before it sends the body.
func (x *exchange) readBody(what string, limit uint64, extra int64) ([]byte, error) {
	total := x.r.ContentLength // upper bound of the body's size
	if total > 0 && uint64(total) > limit {
		return nil, kv.TooLarge(what, limit)
	}
	if x.part != nil { // the batch has read it
		x.body.eof.Store(true)
		x.call.Received(int(total), nil, nil)
		return x.part.line.Body, x.call.Grow(extra + total)
	}
	if total > 0 && !x.call.Fits(extra+total) { // a part would only take memory from the bodies that have begun
		if err := x.call.Grow(extra + total); err != nil {
			return nil, err
		}
		x.call.Force(-extra - total)
	}
	if total < 0 {
		total = int64(limit)
	}
	size := min(total, firstReadBytes)
	if err := x.admitBody(extra + size); err != nil || !x.body.unread() {
		return nil, err
	}
	// MaxBytesReader tells the server's own ResponseWriter to close the connection, so it must not get our wrapper.
	src := http.MaxBytesReader(x.ResponseWriter, &x.body, int64(limit))
	buf := make([]byte, 0, size)
	var probe [1]byte // finds the end of a body that fills its buffer exactly
	for {
		free := buf[len(buf):cap(buf)]
		if len(free) == 0 {
			if int64(cap(buf)) < total {
				size = min(total, 2*int64(cap(buf)))
				if err := x.body.grow(size - int64(cap(buf))); err != nil {
					return nil, err
				}
				buf = append(make([]byte, 0, size), buf...)
				continue
			}
			free = probe[:]
		}
		n, err := src.Read(free)
		if n > 0 && len(buf) == cap(buf) {
			return nil, kv.NotApplied(kv.CodeInvalidArgument, "the body is longer than its Content-Length")
		}
		buf = buf[:len(buf)+n]
		if errors.Is(err, io.EOF) {
			return buf, nil
		}
		if err != nil {
			return nil, x.bodyError(err, what, limit)
		}
	}
}

func (x *exchange) bodyError(err error, what string, limit uint64) error {
	switch {
	case errors.As(err, new(*kv.Error)):
		return kv.AsError(err)
	case errors.As(err, new(*http.MaxBytesError)):
		return kv.TooLarge(what, limit)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return x.errSlowBody(err)
	}
	e := kv.NotApplied(kv.CodeInvalidArgument, "the body could not be read: it ended early or is badly framed")
	e.Err = err
	return e
}

func (x *exchange) errSlowBody(err error) error {
	e := kv.NotApplied(kv.CodeTimeout, "the body arrived too slowly, or not within the request's timeout; send it faster, or give it a longer timeout")
	if x.call.Uploading() {
		e = kv.NotApplied(kv.CodeTimeout, "the body paused for %s, or arrived too slowly while the node was overloaded "+
			"or stopping; save the input to a file, and send that", kv.FormatDuration(uploadPause))
	}
	e.Err = err
	return e
}

// emptyBody matches the bodies that HTTP libraries send for no data. noBody reads at most maxEmptyBytes of one.
var emptyBody = regexp.MustCompile(`^\s*(\{\s*\}|null)?\s*$`)

const maxEmptyBytes = 8

// noBody rejects a request that has a body, unless that is an empty JSON object or null. A GET may have none at all,
// because proxies disagree on where such a request ends.
func (x *exchange) noBody() (err error) {
	limit := int64(maxEmptyBytes)
	if isRead(x.r) {
		limit = 0
	}
	var body []byte
	switch {
	case !x.body.unread():
		return nil
	case x.r.ContentLength > limit:
		return x.errUnusedBody()
	case x.part != nil: // the batch has read it
		body, err = x.readBody("body", maxEmptyBytes, 0)
	default:
		body, err = io.ReadAll(io.LimitReader(&x.body, limit+1))
	}
	if err != nil {
		return x.bodyError(err, "body", maxEmptyBytes)
	}
	if int64(len(body)) > limit || !emptyBody.Match(body) {
		x.rejectBody()
		return x.errUnusedBody()
	}
	return nil
}

// errUnusedBody rejects a body, and says where its content belongs.
func (x *exchange) errUnusedBody() error {
	e := kv.Errorf(kv.CodeInvalidArgument, "this request takes no body")
	if x.call.Route == "snapshot" || x.call.Route == "backup" {
		e.Msg += "; GET /v1/snapshot downloads a backup, and PUT /v1/snapshot replaces all data by the one in its body"
	} else if len(x.allowed) > 0 {
		e.Msg += "; its parameters go in the query: " + strings.Join(x.allowed, ", ")
	}
	return e
}
