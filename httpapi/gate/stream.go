package gate

import (
	"cmp"
	"context"
	"math"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

const (
	// streamBytes is the memory of the buffers of a stream, and backupBytes that of a backup's frames and compressor.
	streamBytes = 128 << 10
	backupBytes = 4 << 20
	// admitStepBytes is the least by which a big list grows its hold. Each step takes a lock that all responses share.
	admitStepBytes = 16 << 10
)

// Scan reads a range for a response that the front end builds before it sends it. Each item stays admitted until End, so
// use Stream to count or skip keys. The caller must close the scanner.
func (s Session) Scan(ctx context.Context, q kv.Scan, o kv.ReadOptions) (sc request.Scanner, err error) {
	c := s.c
	err = s.read(q.Range.Start, q.Range.Check(), func() error {
		c.noteRange(q.Range)
		sc, err = c.ops.Scan(c.bound(ctx), q, o, &c.Trace)
		if err == nil {
			c.Revision = sc.Revision()
		}
		return err
	})
	if err != nil || c.Metered {
		return sc, err
	}
	return &meteredScanner{Scanner: sc, c: c, limit: math.MaxInt64}, nil
}

// Stream is Scan for a response that lasts as long as its client wants. ctx bounds only the start.
func (s Session) Stream(ctx context.Context, q kv.Scan, o kv.ReadOptions) (request.Scanner, error) {
	sc, err := s.Scan(ctx, q, o)
	if err == nil {
		err = s.c.settle(s.c.streamFrom(sc, streamBytes))
	}
	return sc, err
}

// streamFrom waits for the memory of buffers of that size, and makes the response a stream. If that fails, it closes
// source.
func (c *Call) streamFrom(source interface{ Close() }, bufferBytes int64) error {
	buffers := &budget.Grant{Account: c.g.Budget.Streams, Token: c.memory.Token}
	wait, cancel := context.WithDeadline(c.ctx, c.Start.Add(c.Timeout))
	defer cancel()
	if err := buffers.Await(wait, bufferBytes); err != nil {
		source.Close()
		return err
	}
	c.cleanup = append(c.cleanup, buffers.Release)
	c.stream(&c.out)
	return nil
}

// List is like Scan, or like Stream if stream is set, for a range that the caller may want to count. The range may be empty,
// and its bounds must not be longer than kv.Range.Check allows. A call that reads items must not be Metered. The caller
// must close the listing.
func (s Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, stream bool) (l request.Listing, err error) {
	c := s.c
	var invalid error
	if !q.Range.Empty() {
		invalid = q.Range.Check()
	}
	err = s.read(q.Range.Start, invalid, func() error {
		c.noteRange(q.Range)
		l, err = c.replica.List(c.bound(ctx), q, o, &c.Trace)
		if err != nil {
			return err
		}
		c.Revision = l.Revision()
		if stream {
			err = c.streamFrom(l, streamBytes)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &meteredListing{l, meteredScanner{Scanner: l, c: c}}, nil
}

type meteredListing struct {
	request.Listing
	items meteredScanner
}

func (l *meteredListing) Next() bool { return l.items.Next() }
func (l *meteredListing) Err() error { return l.items.Err() }

// meteredScanner counts and admits the items for a call that is not Metered. It ends a stream when the gate drains. The
// items of other responses stay admitted until End.
type meteredScanner struct {
	request.Scanner
	c           *Call
	kept, limit int64
	admitted    int64 // at least kept
	err         error
}

func (m *meteredScanner) Next() bool {
	if m.err != nil || !m.Scanner.Next() {
		return false
	}
	n := sizeOf(&m.Entry().Item)
	if m.c.out.paced {
		m.err = m.c.g.Stopping()
	} else {
		m.err = m.keep(n)
	}
	if m.err == nil {
		m.err = m.c.Sending(n)
	}
	return m.err == nil
}

// keep admits an item. Clients can divide a read into pages, so max-inflight-bytes bounds it too.
func (m *meteredScanner) keep(n int) error {
	if m.kept += int64(n) + itemBytes; m.kept > m.limit {
		m.limit = min(8*m.c.g.Budget.Requests.Capacity(), m.c.g.MaxResponseBytes()) // it takes a lock
	}
	if m.kept > m.limit {
		return kv.Errorf(kv.CodeTooLarge, "the response would take more than %d bytes of memory (8 times "+
			"max-inflight-bytes, and at most 3/8 of the node's memory, or less beside many watches); "+
			"read the range in pages or as a stream", m.limit)
	}
	if m.kept <= m.admitted {
		return nil
	}
	more := m.kept - m.admitted
	if m.kept > budget.SmallBytes {
		more = max(more, admitStepBytes)
	}
	m.admitted += more // an error ends the scan
	return m.c.Hold.Keep(more)
}

func (m *meteredScanner) Err() error { return cmp.Or(m.err, m.Scanner.Err()) }

// Peek reports whether q has a result at the revision of the last Scan. That scanner keeps its value.
func (s Session) Peek(ctx context.Context, q kv.Scan, o kv.ReadOptions) (found bool, err error) {
	q.KeysOnly, o.Revision = true, s.c.Revision
	unheld := s.c.about
	unheld.Hold = nil // a second scanner would drop the value of the first from the hold
	sc, err := s.c.ops.Scan(replica.WithCall(s.c.bound(ctx), &unheld), q, o, &request.Trace{})
	if err != nil {
		return false, s.c.settle(err)
	}
	defer sc.Close()
	found = sc.Next()
	return found, s.c.settle(sc.Err())
}

// Backup reads a backup, and writes the audit record before it returns. The call must be Metered. The caller must close
// the backup. ctx bounds only the start.
func (s Session) Backup(ctx context.Context, q kv.BackupQuery) (b kv.Backup, err error) {
	c := s.c
	err = s.read("", nil, func() error {
		c.Audited = true
		b, err = c.ops.Backup(c.bound(ctx), q, &c.Trace)
		if err != nil {
			return err
		}
		return c.streamFrom(b, backupBytes)
	})
	if err != nil {
		return nil, err
	}
	c.Revision = b.Header().Revision
	c.audit()
	return b, nil
}

// Watch follows changes. The watch counts until the call ends, and life is the context for its Next. The caller must close the
// watcher. ctx bounds only the start. If the watch shares a stream, the call's context must end when the gate drains.
func (s Session) Watch(ctx context.Context, q kv.Watch) (w replica.Dozer, life context.Context, err error) {
	c := s.c
	err = s.read(q.Range.Start, q.Range.Check(), func() error {
		if err := c.countAsWatch(watchMemory(&q)); err != nil {
			return err
		}
		if _, ok := ctx.Deadline(); !ok { // as bound does, but the timer must not outlast the start
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, c.Timeout)
			defer cancel()
		}
		c.noteRange(q.Range)
		w, err = c.ops.Watch(c.attach(ctx), q)
		if err == nil {
			c.Revision, life = w.Revision(), c.ctx
			if q.Stream == 0 {
				life = c.stream(&c.out)
			} else {
				c.flowUntil(life, &c.out)
			}
		}
		return err
	})
	if err == nil && !c.Metered {
		w = meteredWatcher{w, c}
	}
	return w, life, err
}

// meteredWatcher counts the bytes of each batch if the front end does not count them itself.
type meteredWatcher struct {
	replica.Dozer
	c *Call
}

func (m meteredWatcher) Next(ctx context.Context) (kv.WatchBatch, error) {
	b, err := m.Dozer.Next(ctx)
	if err != nil {
		return b, cmp.Or(m.c.g.Stopping(), err)
	}
	n := 0
	for _, e := range b.Events {
		n += sizeOf(&e.Item) + sizeOf(e.Previous)
	}
	return b, m.c.Sending(n)
}
