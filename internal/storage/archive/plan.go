package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/backup"
	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// TimeFormat shows a time so that it selects the same moment when a user types it.
const TimeFormat = "2006-01-02T15:04:05.000Z07:00"

// Archive is a listing of a series.
type Archive struct {
	Series
	secret          *backup.Secret
	fulls, journals []File
}

// Open lists a series that has a full backup. secret opens its encrypted files, and may be nil.
func Open(ctx context.Context, s Series, secret *backup.Secret) (*Archive, error) {
	a := &Archive{Series: s, secret: secret}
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
		err = fmt.Errorf("the target has no full backup of the cluster %s", s.Cluster)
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
	for _, full := range slices.Backward(a.fulls) {
		start, _, err := a.head(ctx, full)
		if err != nil {
			return nil, err
		}
		if !at.IsZero() && start.Time.After(at) {
			next = start
			continue
		}
		p := a.follow(full, start, at)
		if !at.IsZero() && !p.End.Time.Before(at) {
			return p, p.cut(ctx, at)
		}
		beyond := func(j File) bool { return j.Revision > p.End.Revision && !j.Time.Before(p.End.Time) }
		if next.Revision != 0 && next.Revision != p.End.Revision || next.Revision == 0 && slices.ContainsFunc(a.journals, beyond) {
			return nil, &GapError{p.End, next.Time}
		}
		return p, nil
	}
	return nil, fmt.Errorf("the backups do not reach back that far: the oldest one is of %s", next.Time.Local().Format(TimeFormat))
}

// follow continues a full backup by whole journals until they pass the time at, unless that is zero, or have a gap.
func (a *Archive) follow(full File, start Point, at time.Time) *Plan {
	p := &Plan{Full: full, End: start, a: a}
	for _, j := range a.journals {
		if !at.IsZero() && p.End.Time.After(at) {
			break
		}
		if j.Base <= p.End.Revision && p.End.Revision < j.Revision && !j.Time.Before(p.End.Time) {
			p.parts, p.End = append(p.parts, part{j, p.End, j.Revision}), Point{j.Revision, j.Time}
		}
	}
	return p
}

// cut removes the revisions after the time at from the last journal.
func (p *Plan) cut(ctx context.Context, at time.Time) error {
	if len(p.parts) == 0 {
		return nil
	}
	last := &p.parts[len(p.parts)-1]
	_, m, err := p.a.head(ctx, last.File)
	if err != nil {
		return err
	}
	if later, ok := m.FirstAfter(at); ok {
		last.to = max(later-1, last.from.Revision)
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
func (a *Archive) Spans(ctx context.Context) (spans []Span, err error) {
	if len(a.journals) == 0 {
		return nil, nil
	}
	for _, full := range a.fulls {
		start, _, err := a.head(ctx, full)
		if err != nil {
			return nil, err
		}
		end := a.follow(full, start, time.Time{}).End
		if n := len(spans); n > 0 && (!start.Time.After(spans[n-1].To.Time) || start.Revision == spans[n-1].To.Revision) {
			spans[n-1].To = end
		} else {
			spans = append(spans, Span{a.Cluster, start, end})
		}
	}
	return spans, nil
}

// Setup returns the newest setup, or nil if there is none. A restore of an earlier moment takes it too, so that a revoked token
// stays revoked.
func (a *Archive) Setup(ctx context.Context) (*manifest.Setup, error) {
	_, newest, err := a.head(ctx, a.fulls[len(a.fulls)-1])
	if err != nil {
		return nil, err
	}
	for _, j := range slices.Backward(a.journals) {
		if !j.Setup || j.Time.Before(newest.Time) && newest.Setup != nil {
			continue
		}
		_, m, err := a.head(ctx, j)
		if err != nil {
			return nil, err
		}
		if m.Applied > newest.Applied {
			newest = m
		}
	}
	return newest.Setup, nil
}
