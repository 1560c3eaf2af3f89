package gate

import (
	"cmp"
	"context"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
)

// List is like Scan, or like Stream if stream is set, for a range that the caller may want to count. The range may be empty,
// and its bounds must not be longer than kv.Range.Check allows. The call must not be Metered. The caller must close the
// listing.
func (s Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, stream bool) (l kv.Listing, err error) {
	c := s.c
	var invalid error
	if !q.Range.Empty() {
		invalid = q.Range.Check()
	}
	b, unsupported := c.extended()
	err = s.read(q.Range.Start, cmp.Or(invalid, unsupported), func() error {
		if l, err = b.List(budget.With(c.bound(ctx), &c.Hold), q, o, &c.Trace); err != nil {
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
	kv.Listing
	items meteredScanner
}

func (l *meteredListing) Next() bool { return l.items.Next() }
func (l *meteredListing) Err() error { return l.items.Err() }

// meteredScanner counts and admits the items for a call that is not Metered. It ends a stream when the gate drains. The
// items of other responses stay admitted until End.
type meteredScanner struct {
	kv.Scanner
	c           *Call
	kept, limit int64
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
	return m.c.admitResponseMemory(n)
}

func (m *meteredScanner) Err() error { return cmp.Or(m.err, m.Scanner.Err()) }
