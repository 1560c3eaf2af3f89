package replica

import (
	"context"
	"time"

	"github.com/settkv/sett/internal/base/budget"
	"github.com/settkv/sett/kv"
)

// List is like Scan, for a range that the caller may want to count. A stale listing of a revision that this node lacks
// waits at most a second for the leader.
func (s *Session) List(ctx context.Context, q kv.Scan, o kv.ReadOptions, w *kv.Trace) (kv.Listing, error) {
	allowed := func(s *Session) error { return s.in(kv.PermissionRead, q.Range) }
	rev := o.Revision
	o.Revision = 0
	if o.Consistency == kv.Stale && rev > s.r.Revision() {
		brief, cancel := context.WithTimeout(ctx, time.Second)
		_ = s.prepare(brief, allowed, kv.ReadOptions{}, w) // after a failure, the revision is reported as a future one
		cancel()
	}
	if err := s.prepare(ctx, allowed, o, w); err != nil {
		return nil, err
	}
	l, err := s.r.fsm.List(q, rev)
	if err != nil {
		return nil, err
	}
	l.Admit(budget.From(ctx))
	return &guardedListing{guardedScanner{l, guard{session: s, allowed: allowed}}, l}, nil
}

type guardedListing struct {
	guardedScanner
	listing kv.Listing
}

// Newest implements kv.Listing.
func (g *guardedListing) Newest() kv.Revision { return g.listing.Newest() }

// Count implements kv.Listing.
func (g *guardedListing) Count(ctx context.Context) (uint64, error) {
	n, err := g.listing.Count(ctx)
	if err == nil && !g.holds() {
		return 0, g.denied
	}
	return n, err
}
