package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

const (
	// scanIdle is the time without a line after which the connection of a scan counts as lost.
	scanIdle = time.Minute
	// scanTries is the number of connections in a row that may fail without a line.
	scanTries = 5
)

// ScanOptions are the options of Scan.
type ScanOptions struct {
	kv.ReadOptions
	// Reverse scans from the last key to the first.
	Reverse bool
	// KeysOnly omits the values.
	KeysOnly bool
}

// Scanner iterates over a range of any size at one revision. The largest item bounds its memory.
// If a connection fails, the Scanner continues after the last key at another endpoint. Only one
// goroutine may use it, and the caller must close it.
//
//	for s.Next(ctx) {
//		use(s.Item())
//	}
//	return s.Err()
type Scanner struct {
	c    *Client
	scan kv.Scan
	opts kv.ReadOptions

	revision kv.Revision
	stream   *lineStream
	// cluster is the id of the cluster to which revision belongs, or "" if no node has named it.
	cluster string
	// lines counts the lines of the current stream, and count those of all streams.
	lines, count uint64
	broken       int
	line         []byte
	item         kv.Item
	err          error
	done         bool
}

// Scan starts a scan of r. ctx and Config.Timeout bound only the start. If the cluster compacts
// the scan's revision before the scan ends, the scan can fail with kv.ErrCompacted. Pin prevents
// that. A scan also fails with kv.ErrCompacted if it can continue only at another cluster.
func (c *Client) Scan(ctx context.Context, r kv.Range, o ScanOptions) (*Scanner, error) {
	s := &Scanner{c: c, scan: kv.Scan{Range: r, Reverse: o.Reverse, KeysOnly: o.KeysOnly}, opts: o.ReadOptions}
	return s, s.start(ctx)
}

// Revision returns the revision of all items.
func (s *Scanner) Revision() kv.Revision { return s.revision }

// Next moves to the next item and reports whether there is one.
func (s *Scanner) Next(ctx context.Context) bool {
	if !s.nextLine(ctx) {
		return false
	}
	s.item = kv.Item{}
	if err := wire.Unmarshal(s.line, &s.item); err != nil {
		s.err = errNotAKey(s.stream, err)
	}
	return s.err == nil
}

// nextLine moves to the next item like Next, but does not decode it. Export uses it.
func (s *Scanner) nextLine(ctx context.Context) bool {
	for s.err == nil && !s.done {
		if s.stream == nil {
			s.err = s.start(ctx)
			continue
		}
		switch line, err := s.stream.next(ctx, scanIdle); {
		case ctx.Err() != nil:
			s.err = endOfContext(ctx)
		case errors.Is(err, kv.ErrTooLarge):
			s.err = err
		case err != nil:
			// This also drops an incomplete line.
			s.drop(s.stream.broken(err))
		case bytes.HasPrefix(line, []byte(`{"key`)):
			// Copy the line, because its key is the position from which a new stream continues.
			s.line = append(s.line[:0], line...)
			s.lines++
			s.count++
			s.broken = 0
			return true
		default:
			s.last(line)
		}
	}
	return false
}

// last handles a line that is not an item: the end of the scan, or an error.
func (s *Scanner) last(line []byte) {
	var m wire.StreamMarker
	switch err := wire.Unmarshal(line, &m); {
	case err == nil && m.Error != nil:
		if e := m.Error.Err(); e.Code == kv.CodeNotReady || e.Code == kv.CodeNoLeader {
			s.drop(e)
		} else {
			s.err = e
		}
	case err != nil || !m.End || m.Count == nil:
		s.err = errNotAKey(s.stream, err)
	case *m.Count != s.lines:
		s.err = kv.Errorf(kv.CodeInternal, "%s sent %d keys but reported %d: the result is incomplete",
			s.stream.endpoint, s.lines, *m.Count)
	default:
		s.done = true
	}
}

// drop closes the stream because of e. After too many failures in a row the scan fails with e.
func (s *Scanner) drop(e *kv.Error) {
	s.remember()
	s.c.forget(s.stream.index)
	s.stream.close()
	s.stream = nil
	if s.broken++; s.broken == scanTries {
		s.err = e
	}
}

// remember narrows the scan to the keys after the last line.
func (s *Scanner) remember() {
	if s.lines == 0 {
		return
	}
	s.lines = 0
	var last kv.Item
	if err := wire.Unmarshal(s.line, &last); err != nil {
		s.err = errNotAKey(s.stream, err)
		return
	}
	rest, ok := s.scan.Rest(kv.ScanEntry{Item: last})
	s.scan, s.done = rest, !ok
}

// start starts a stream for the rest of the scan. All later streams read at the revision of the first.
func (s *Scanner) start(ctx context.Context) error {
	req := rangeRead(s.scan.Range, s.opts)
	req.cluster = s.cluster
	setFlag(req.query, "reverse", s.scan.Reverse)
	setFlag(req.query, "keys_only", s.scan.KeysOnly)
	a, err := s.c.open(ctx, req)
	if err != nil {
		return err
	}
	s.stream, s.cluster = a.stream, cmp.Or(s.cluster, a.header.Get(headerCluster))
	s.revision = cmp.Or(s.revision, revisionOf(a))
	s.opts.Revision, s.opts.MaxStaleness = s.revision, 0
	return nil
}

// Item returns the current item. It stays valid after the next call of Next.
func (s *Scanner) Item() kv.Item { return s.item }

// Count returns the number of items so far.
func (s *Scanner) Count() uint64 { return s.count }

// Err returns the error that ended the scan, or nil at the end of the range.
func (s *Scanner) Err() error { return s.err }

// Close ends the scan. It is idempotent.
func (s *Scanner) Close() {
	s.done = true
	if s.stream != nil {
		s.stream.close()
	}
}

func errNotAKey(s *lineStream, cause error) *kv.Error {
	e := kv.Errorf(kv.CodeInternal, "%s sent an invalid line: is it a Sett node of another version?", s.endpoint)
	e.Err = cause
	return e
}

// endOfContext returns the error of a stream whose context ended.
func endOfContext(ctx context.Context) *kv.Error {
	e := kv.Errorf(kv.CodeTimeout, "timed out: allow more time")
	e.Err = ctx.Err()
	if errors.Is(e.Err, context.Canceled) {
		return e.Restate("canceled by the caller")
	}
	return e
}
