package client

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	lineBufferBytes = 64 << 10
	// maxLineBytes bounds a line. It is more than any item in JSON has.
	maxLineBytes = maxBodyBytes
)

// lineStream is a response that consists of lines. Only one goroutine may use it.
type lineStream struct {
	// index is the index of the endpoint.
	index    int
	endpoint string
	lines    lineReader // set by open; backups and batches read body
	body     io.ReadCloser
	cancel   context.CancelFunc
	once     sync.Once
}

// next returns the next line without its line feed. The line is valid until the next call. At
// the end of the stream next returns io.EOF; the caller must decide from the lines whether the
// stream was complete. next closes the stream if ctx ends, or if neither a line nor
// lineBufferBytes of one arrive for idle.
func (s *lineStream) next(ctx context.Context, idle time.Duration) ([]byte, error) {
	if line, ok := s.lines.buffered(); ok {
		return line, ctx.Err()
	}
	unhook := context.AfterFunc(ctx, s.cancel)
	defer unhook()
	timer := time.AfterFunc(idle, s.cancel)
	defer timer.Stop()
	s.lines.progress = func() { timer.Reset(idle) }
	line, err := s.lines.next()
	if err != nil && ctx.Err() != nil {
		return nil, ctx.Err()
	}
	return line, err
}

// close closes the stream and discards its unread lines. It is idempotent.
func (s *lineStream) close() {
	s.once.Do(func() {
		s.cancel()
		_ = s.body.Close() // no error matters after the stream was canceled
	})
}

// broken returns the error of a stream that ended early.
func (s *lineStream) broken(err error) *kv.Error {
	if e, ok := errors.AsType[*kv.Error](err); ok {
		return e
	}
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	out := kv.Errorf(kv.CodeNotReady, "the response of %s ended early: %v: try again", s.endpoint, reason(err))
	out.Err = err
	return out
}

// lineReader splits a stream into lines. The longest line bounds its memory.
type lineReader struct {
	r *bufio.Reader
	// long holds a line that does not fit the buffer of r.
	long []byte
	// progress, if not nil, is called for each full buffer of such a line.
	progress func()
}

func newLineReader(r io.Reader) lineReader {
	return lineReader{r: bufio.NewReaderSize(r, lineBufferBytes)}
}

// buffered returns the next line if it is already complete in the buffer.
func (l *lineReader) buffered() ([]byte, bool) {
	have, _ := l.r.Peek(l.r.Buffered()) // never fails, because the bytes are in the buffer
	i := bytes.IndexByte(have, '\n')
	if i < 0 {
		return nil, false
	}
	_, _ = l.r.Discard(i + 1)
	return have[:i], true
}

// next returns the next line without its line feed. If the stream ends without one, next returns
// the incomplete line together with the error, which is io.EOF at a normal end.
func (l *lineReader) next() ([]byte, error) {
	if cap(l.long) > 1<<20 {
		l.long = nil
	}
	l.long = l.long[:0]
	for {
		part, err := l.r.ReadSlice('\n')
		switch {
		case err == nil && len(l.long) == 0:
			return part[:len(part)-1], nil
		case err == nil:
			l.long = append(l.long, part[:len(part)-1]...)
			return l.long, nil
		}
		if len(l.long)+len(part) > maxLineBytes {
			return nil, kv.Errorf(kv.CodeTooLarge, "a line is longer than %d bytes", maxLineBytes)
		}
		l.long = append(l.long, part...)
		if !errors.Is(err, bufio.ErrBufferFull) {
			return l.long, err
		}
		if l.progress != nil {
			l.progress()
		}
	}
}

// open starts a stream of lines. ctx and Config.Timeout bound only the start.
func (c *Client) open(ctx context.Context, r apiCall) (*response, error) {
	r.stream, r.header = true, http.Header{"Accept": {wire.NDJSON}}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	a, err := c.do(ctx, r)
	if err == nil {
		a.stream.lines = newLineReader(a.stream.body)
	}
	return a, err
}
