package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/internal/clock"
)

// ErrFuture matches the error for a time that has not come yet.
var ErrFuture = errors.New("in the future; check the date and the time zone")

// futureSlack is how far a time may be ahead of this machine's clock, and still mean the present.
const futureSlack = time.Minute

// ReadCorrections reads the corrections of the time of day from the newest files. All times of an Archive are
// cluster times, and it converts them only after this call. An unreadable file is reported by the plan that needs it.
func (a *Archive) ReadCorrections(ctx context.Context) {
	for _, f := range slices.Concat(a.fulls[len(a.fulls)-1:], a.journals[max(0, len(a.journals)-1):]) {
		if _, m, err := a.head(ctx, f); err == nil && m.Corrections.Newest().From > a.corrections.Newest().From {
			a.corrections = m.Corrections
		}
	}
}

// TimeOfDay converts a cluster time.
func (a *Archive) TimeOfDay(cluster time.Time) time.Time { return a.corrections.TimeOfDay(cluster) }

// Shown returns p with its time of day.
func (a *Archive) Shown(p Point) Point { return Point{p.Revision, a.TimeOfDay(p.Time)} }

// ShownEnd returns the plan's End with its time of day.
func (p *Plan) ShownEnd() Point { return p.a.Shown(p.End) }

// PlanTimeOfDay is like Plan for a time of day.
func (a *Archive) PlanTimeOfDay(ctx context.Context, at time.Time) (*Plan, error) {
	cluster, err := a.clusterTime(ctx, at)
	if err != nil {
		return nil, err
	}
	p, err := a.Plan(ctx, cluster)
	if err == nil {
		p.At = cluster
	}
	return p, err
}

// clusterSpan converts a span of the time of day. It may end in the future.
func (a *Archive) clusterSpan(ctx context.Context, since, until time.Time) (clock.Span, error) {
	history := clock.Span{First: a.fulls[0].Time, Last: a.now()}
	if unit, ok := a.corrections.Unit(clock.Span{First: since, Last: until}, history); ok {
		return unit, nil
	}
	first, badFirst := a.clusterTime(ctx, since)
	last, badLast := a.clusterTime(ctx, until)
	if errors.Is(badLast, ErrFuture) {
		badLast = nil
	}
	s := clock.Span{First: first, Last: last}
	return s, cmp.Or(badFirst, badLast, s.Check())
}

// clusterTime converts a time of day. It fails if the readings of that time have different results. The zero time
// stays zero. The result is also valid with ErrFuture.
func (a *Archive) clusterTime(ctx context.Context, at time.Time) (time.Time, error) {
	if at.IsZero() {
		return at, nil
	}
	now := a.now()
	times := a.corrections.Readings(at, a.fulls[0].Time, now)
	if times[0].After(now.Add(futureSlack)) {
		return times[0], fmt.Errorf("%s is %w", at.Format(time.RFC3339), ErrFuture)
	}
	if len(times) == 1 {
		return times[0], nil
	}
	readings := make([]clock.Reading, len(times))
	for i, t := range times {
		readings[i] = clock.Reading{Cluster: t, Result: "a moment that the target can't restore"}
		if p, err := a.Plan(ctx, t); err == nil {
			readings[i].Result = fmt.Sprintf("revision %d", p.End.Revision)
		}
	}
	return times[len(times)-1], a.corrections.CheckAlike(at, readings)
}

// now estimates the cluster time by this machine's clock, because the cluster may be lost.
func (a *Archive) now() time.Time {
	_, last := a.Extent()
	return slices.MaxFunc([]time.Time{time.Now().Add(-a.corrections.Offset()), last}, time.Time.Compare)
}
