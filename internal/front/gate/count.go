package gate

import (
	"cmp"
	"context"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
)

// List is like Scan, or like Stream if stream is set, for a range that the caller may want to count. The range may be empty,
// and its bounds must not be longer than kv.Range.Check allows. The caller must close the listing.
func (s Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, stream bool) (kv.Listing, error) {
	c := s.c
	l := &admittedListing{c: c}
	var invalid error
	if !q.Range.Empty() {
		invalid = q.Range.Check()
	}
	b, unsupported := c.extended()
	err := s.read(q.Range.Start, cmp.Or(invalid, unsupported), func() (err error) {
		if l.Listing, err = b.List(budget.With(c.bound(ctx), &c.Hold), q, o, &c.Trace); err != nil {
			return err
		}
		c.Revision = l.Revision()
		if stream {
			if _, err = c.stream(&c.out, streamBytes); err != nil {
				l.Close()
			}
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return l, nil
}

// admittedListing admits the items of a listing. Unless the response is a stream, they stay admitted until End.
type admittedListing struct {
	kv.Listing
	c           *Call
	kept, limit int64
	err         error
}

func (l *admittedListing) Next() bool {
	if l.err != nil || !l.Listing.Next() {
		return false
	}
	c, n := l.c, sizeOf(&l.Entry().Item)
	if c.out.paced {
		l.err = c.g.Stopping()
	} else {
		l.err = l.keep(n)
	}
	if l.err == nil && !c.Metered {
		l.err = c.Sending(n)
	}
	return l.err == nil
}

// keep admits an item.
func (l *admittedListing) keep(n int) error {
	if l.kept += int64(n) + itemBytes; l.kept > l.limit {
		l.limit = l.c.g.MaxListBytes() // it takes a lock
	}
	if l.kept > l.limit {
		return kv.Errorf(kv.CodeTooLarge, "the response would take more than %d bytes of memory (8 times "+
			"max-inflight-bytes, and at most 3/8 of the node's memory, or less beside many watches); "+
			"read the range in pages or as a stream", l.limit)
	}
	return l.c.admitRead(n)
}

func (l *admittedListing) Err() error { return cmp.Or(l.err, l.Listing.Err()) }
