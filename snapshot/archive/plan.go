package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// TimeFormat shows a time so that it selects the same moment when a user types it.
const TimeFormat = "2006-01-02T15:04:05.000Z07:00"

// Archive is a listing of a series.
type Archive struct {
	Series
	corrections     clock.Corrections
	secret          *backup.Secret
	fulls, journals []File
	// head is readHead, unless a Checker knows the files.
	head func(context.Context, File) (Point, *manifest.Manifest, error)
}

// Open lists a series that has a full backup. secret opens its encrypted files, and may be nil.
func Open(ctx context.Context, s Series, secret *backup.Secret) (*Archive, error) {
	a := &Archive{Series: s, secret: secret}
	a.head = a.readHead
	hours, err := s.Hours(ctx)
	if err != nil {
		return nil, err
	}
	for _, hour := range hours {
		files, err := s.Journals(ctx, hour)
		if err != nil {
			return nil, err
		}
		a.journals = append(a.journals, files...)
	}
	// These come last, because the full backup that ends a gap is written before the journals that continue it.
	if a.fulls, err = s.Fulls(ctx); err == nil && len(a.fulls) == 0 {
		err = fmt.Errorf("%w %s", ErrNoFull, s.Cluster)
	}
	return a, err
}

// Point is a revision, and a time at which it was the newest one.
type Point struct {
	Revision kv.Revision `json:"revision"`
	Time     time.Time   `json:"time"`
}

// Plan is the chain that restores a moment.
type Plan struct {
	// At is the cluster time of the moment, if PlanTimeOfDay has made the plan.
	At   time.Time
	Full File
	// End is the result. Its time is before the moment if the target has no later change.
	End   Point
	parts []part
	a     *Archive
}

// part is the changes of a journal after from, up to revision to.
type part struct {
	File
	from Point
	to   kv.Revision
}

// GapError reports that the changes between two times are not at the target. Until is zero if no full backup follows the gap.
type GapError struct {
	After Point
	Until time.Time
}

func (e *GapError) Error() string {
	text := fmt.Sprintf("the target has a gap: it lacks the changes after revision %d; choose a time up to %s",
		e.After.Revision, e.After.Time.Local().Format(TimeFormat))
	if !e.Until.IsZero() {
		text += ", or from " + e.Until.Local().Format(TimeFormat) + " on"
	}
	return text
}

// Plan returns the chain of the newest revision that was made by the time at. The zero time means the newest one of all.
func (a *Archive) Plan(ctx context.Context, at time.Time) (*Plan, error) {
	var next Point // of the oldest full backup after at
	var unread error
	for _, full := range slices.Backward(a.fulls) {
		start, _, err := a.head(ctx, full)
		if err != nil && !at.IsZero() && full != a.fulls[0] { // an older chain may do without it
			unread = err
			continue
		}
		if err != nil {
			return nil, err
		}
		if !at.IsZero() && start.Time.After(at) {
			next = start
			continue
		}
		p, err := a.follow(ctx, full, start, at)
		if err != nil || p.End.Time.Equal(at) {
			return p, err
		}
		if next.Revision != 0 && next.Revision != p.End.Revision || next.Revision == 0 && a.goesBeyond(p.End) {
			return nil, &GapError{p.ShownEnd(), a.TimeOfDay(next.Time)}
		}
		if next.Revision == 0 && unread != nil { // only that file tells whether changes are missing
			return nil, unread
		}
		return p, nil
	}
	return nil, fmt.Errorf("the backups do not reach back that far: the oldest one is of %s",
		a.TimeOfDay(next.Time).Local().Format(TimeFormat))
}

// goesBeyond reports whether a journal has changes after end.
func (a *Archive) goesBeyond(end Point) bool {
	return slices.ContainsFunc(a.journals, func(j File) bool {
		return j.Revision > end.Revision && !j.Time.Before(end.Time)
	})
}

// follow continues a full backup up to the time at, unless that is zero. It ends sooner if no journal continues it.
func (a *Archive) follow(ctx context.Context, full File, start Point, at time.Time) (*Plan, error) {
	p := &Plan{Full: full, End: start, a: a}
	for _, j := range a.journals {
		if j.Base <= p.End.Revision && p.End.Revision < j.Revision && !j.Time.Before(p.End.Time) {
			p.parts, p.End = append(p.parts, part{j, p.End, j.Revision}), Point{j.Revision, j.Time}
			if !at.IsZero() && j.Time.After(at) {
				return p, p.cut(ctx, at)
			}
		}
	}
	p.linger(ctx, at)
	return p, nil
}

// linger moves the end towards the time at, as far as journals without changes show that the cluster was idle.
func (p *Plan) linger(ctx context.Context, at time.Time) {
	for _, j := range p.a.journals {
		if j.Base != p.End.Revision || j.Revision != j.Base || !j.Time.After(p.End.Time) || !at.After(p.End.Time) {
			continue
		}
		_, m, err := p.a.head(ctx, j)
		if err == nil && m.Continues(p.End.Revision, p.End.Time) { // the keys don't need the file
			p.End.Time = slices.MinFunc([]time.Time{j.Time, at}, time.Time.Compare)
		}
	}
}

// cut removes the revisions after the time at from the last journal.
func (p *Plan) cut(ctx context.Context, at time.Time) error {
	last := &p.parts[len(p.parts)-1]
	_, m, err := p.a.head(ctx, last.File)
	if err != nil {
		return err
	}
	if !m.Continues(last.from.Revision, last.from.Time) {
		p.End, p.parts = last.from, p.parts[:len(p.parts)-1]
		return nil
	}
	if later, ok := manifest.TickAfter(m.Ticks, at); ok {
		last.to = later.From - 1
	}
	p.End = Point{last.to, at}
	return nil
}

// Span is a time in which every moment can be restored.
type Span struct {
	Cluster string `json:"cluster_id"`
	From    Point  `json:"from"`
	To      Point  `json:"to"`
}

// Spans returns the spans in order. There is a gap between each two. It returns none if there are no journals.
// The spans are valid even with an error, which is the first unreadable file, or a gap after the last span.
func (a *Archive) Spans(ctx context.Context) (spans []Span, problem error) {
	if len(a.journals) == 0 {
		return nil, nil
	}
	for _, full := range slices.Backward(a.fulls) {
		start, _, err := a.head(ctx, full)
		if err != nil {
			problem = cmp.Or(problem, err)
			continue
		}
		var until time.Time
		if len(spans) > 0 {
			until = spans[0].From.Time.Add(-time.Millisecond)
		}
		if len(spans) > 0 && start.Time.After(until) {
			continue
		}
		switch p, err := a.follow(ctx, full, start, until); {
		case err != nil: // in the last journal
			problem = cmp.Or(problem, err)
			spans = slices.Insert(spans, 0, Span{a.Cluster, start, p.parts[len(p.parts)-1].from})
		case len(spans) > 0 && p.reaches(spans[0].From):
			spans[0].From = start
		default:
			spans = slices.Insert(spans, 0, Span{a.Cluster, start, p.End})
		}
	}
	if n := len(spans); n > 0 && a.goesBeyond(spans[n-1].To) {
		problem = cmp.Or[error](problem, &GapError{After: a.Shown(spans[n-1].To)})
	}
	return spans, problem
}

// reaches reports whether a plan of the moment before next leads on to it. The times alone don't tell, because the gap
// of a restore can be shorter than a millisecond.
func (p *Plan) reaches(next Point) bool {
	n := len(p.parts)
	if p.End.Revision == next.Revision || n == 0 {
		return p.End.Revision == next.Revision
	}
	last := p.parts[n-1]
	continued := func(j File) bool { return j.Base < next.Revision && next.Revision <= j.Revision }
	return !last.Time.Before(next.Time) && slices.ContainsFunc(p.a.journals, continued)
}

// Setup returns the newest setup, or nil if the backups of an older version have none. A restore of an earlier moment takes it too,
// so that a revoked token stays revoked.
func (a *Archive) Setup(ctx context.Context) (*manifest.Setup, error) {
	_, newest, err := a.head(ctx, a.fulls[len(a.fulls)-1])
	if err != nil {
		return nil, err
	}
	known := map[uint64]*manifest.Setup{newest.SetupSum: newest.Setup}
	for _, j := range slices.Backward(a.journals) {
		if j.Time.Before(newest.Time) && (!j.Setup || known[newest.SetupSum] != nil) {
			continue
		}
		_, m, err := a.head(ctx, j)
		if err != nil {
			return nil, err
		}
		if cmp.Or(m.Time.Compare(newest.Time), cmp.Compare(m.Applied, newest.Applied)) > 0 {
			newest = m
		}
		if m.SetupSum == newest.SetupSum && m.Setup != nil {
			known[m.SetupSum] = m.Setup
		}
	}
	if known[newest.SetupSum] == nil && newest.SetupSum != 0 {
		return nil, fmt.Errorf("%w; a restore needs --keys-only", errNoSetup)
	}
	return known[newest.SetupSum], nil
}
