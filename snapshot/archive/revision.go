package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// PlanRevision returns the chain that ends with exactly the revision rev.
func (a *Archive) PlanRevision(ctx context.Context, rev kv.Revision) (*Plan, error) {
	var next kv.Revision // of the oldest full backup after rev
	var unread error
	for _, full := range slices.Backward(a.fulls) {
		start, _, err := a.head(ctx, full)
		if err != nil { // an older chain may do without it
			unread = err
			continue
		}
		if start.Revision == rev {
			return &Plan{Full: full, End: start, a: a}, nil
		}
		if start.Revision > rev {
			next = start.Revision
			continue
		}
		p, err := a.follow(ctx, full, start, time.Time{})
		switch {
		case err != nil:
			return nil, err
		case p.End.Revision >= rev:
			return p, p.endAt(ctx, rev)
		case unread != nil:
			return nil, unread
		case next != 0:
			return nil, fmt.Errorf("the target has a gap: it lacks revision %d; choose one up to %d, or from %d on",
				rev, p.End.Revision, next)
		}
		return nil, fmt.Errorf("the target can't restore revision %d: its chain ends with revision %d of %s",
			rev, p.End.Revision, p.ShownEnd().Time.Local().Format(TimeFormat))
	}
	if unread != nil {
		return nil, unread
	}
	return nil, fmt.Errorf("the backups do not reach back to revision %d: the oldest one has revision %d", rev, next)
}

// endAt removes the revisions after rev, which one of the plan's journals must have.
func (p *Plan) endAt(ctx context.Context, rev kv.Revision) error {
	p.parts = slices.DeleteFunc(p.parts, func(j part) bool { return j.from.Revision >= rev })
	last := &p.parts[len(p.parts)-1]
	last.to = rev
	_, m, err := p.a.head(ctx, last.File)
	if err != nil {
		return err
	}
	p.End = Point{Revision: rev, Time: madeAt(m, rev)}
	return nil
}

// Extent returns the cluster times of the oldest full backup and of the newest file.
func (a *Archive) Extent() (first, last time.Time) {
	last = a.fulls[len(a.fulls)-1].Time
	if n := len(a.journals); n > 0 && a.journals[n-1].Time.After(last) {
		last = a.journals[n-1].Time
	}
	return a.fulls[0].Time, last
}
