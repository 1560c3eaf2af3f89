package source

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/snapshot/archive"
)

// checkOtherSite returns an error if p is a plan of the running cluster's own backups, and the other site of its pair
// had writes by then that never reached them. It returns an objection if only that site's backups could tell.
//
// For example, east is lost at 09:00, and copies west at 12:00. Its own backups of 11:00 have the data of 09:00.
func (c chooser) checkOtherSite(ctx context.Context, own *archive.Archive, p *archive.Plan) (string, error) {
	if own.Cluster != c.into.id || c.Cluster != "" || c.Revision != 0 {
		return "", nil
	}
	st, err := c.into.client.Standby(ctx)
	if err != nil || st.Kind != kv.SourceSett {
		return "", err
	}
	after, upTo := st.Fork.Common, max(st.Fork.Resumed, 1)-1
	if !c.newest() {
		after, upTo = gapAfter(ctx, own, p.End.Revision)
	}
	if upTo <= after+1 { // a restore takes one revision
		return "", nil
	}
	id := input.Printable(st.SourceID)
	switch theirs, known := c.revisionOf(ctx, st.SourceID); {
	case after < theirs && theirs <= upTo:
		return "", fmt.Errorf("the other site had reached revision %d, and this cluster's backups lack its writes after "+
			"revision %d: choose with --from-cluster %s for the other site, or %s for this one", theirs, after, id, c.into.id)
	case !known && !c.newest() && skippedBefore(upTo, c.At) && (p.End.Revision == after || upTo-after > restoredRevision):
		return "", fmt.Errorf("the other site had taken the writes by then, and this cluster's backups lack those after "+
			"revision %d: use the backups of the cluster %s, or take the older data with --from-cluster %s",
			after, id, c.into.id)
	case !known && !c.newest():
		return fmt.Sprintf("this cluster's changes break off after revision %d; if the other site took the writes at "+
			"that time, they are missing: use the backups of the cluster %s instead", after, id), nil
	}
	return "", nil
}

// skippedBefore reports whether rev follows a forced switch before the time at. Such a switch goes on at the number of
// microseconds since a fixed date, as in replica.foreignRevision.
func skippedBefore(rev kv.Revision, at time.Time) bool {
	clock := at.Sub(time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)).Microseconds()
	return restoredRevision < rev && rev <= kv.Revision(max(clock, 0))
}

// withLateChanges extends p by the changes that were made by the moment, but reached a standby later.
func (c chooser) withLateChanges(ctx context.Context, a *archive.Archive, p *archive.Plan) (*archive.Plan, error) {
	if c.At.IsZero() || c.Revision != 0 {
		return p, nil
	}
	rev, err := a.MadeBy(ctx, p)
	if err != nil && !errors.Is(err, archive.ErrBehind) {
		return nil, inArchive(err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w, so changes from before --at may be missing: use the source's backups, or take what "+
			"had arrived with --revision %d", err, p.End.Revision)
	}
	if rev == p.End.Revision {
		return p, nil
	}
	late, err := a.PlanRevision(ctx, rev)
	if err != nil {
		return nil, inArchive(err)
	}
	late.End.Time = p.At // instead of the time of arrival
	return late, nil
}

// gapAfter returns the revisions on both sides of the first gap after rev. They are 0 if there is none.
func gapAfter(ctx context.Context, a *archive.Archive, rev kv.Revision) (end, next kv.Revision) {
	spans, _ := a.Spans(ctx) // they are valid with an error too
	i := slices.IndexFunc(spans, func(s archive.Span) bool { return s.From.Revision > rev })
	if i < 1 {
		return 0, 0
	}
	return spans[i-1].To.Revision, spans[i].From.Revision
}

// revisionOf returns the revision that the cluster id had at the moment, if the target tells it.
func (c chooser) revisionOf(ctx context.Context, id string) (rev kv.Revision, known bool) {
	a, err := c.open(ctx, id)
	if err != nil {
		return 0, false
	}
	p, err := c.plan(ctx, a)
	if err != nil {
		return 0, false
	}
	return p.End.Revision, true
}
