package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/internal/storage/manifest"
	"github.com/settkv/sett/kv"
)

// ErrBehind is the error for a moment whose data the backups of a standby can't tell.
var ErrBehind = errors.New("these are the backups of a standby that was behind its source or down at that time")

// MadeBy returns the newest revision that was made by the moment of p. In a standby's backups that may be beyond the
// plan's end, because their times are those of arrival. For example, a put of 09:00 arrives at 09:10, when a cut line
// is repaired. The journal of 09:10 then has its time at a source of Sett. With etcd it only shows the lag.
//
// It ignores a file that it can't read, unless the standby was behind. The plan reports those that it needs.
func (a *Archive) MadeBy(ctx context.Context, p *Plan) (kv.Revision, error) {
	s := lateSearch{at: p.At, rev: p.End.Revision}
	for _, f := range a.filesFrom(p.At) {
		if f.Base > s.rev && s.arrival.IsZero() { // a gap
			break
		}
		_, m, err := a.head(ctx, f)
		if err != nil && f.Time.Before(p.At) {
			continue
		}
		if err != nil || s.endsWith(f, m) {
			break
		}
	}
	if s.behind || s.overdue {
		return 0, ErrBehind
	}
	return s.rev, nil
}

// filesFrom returns the last file before the cluster time at and all later ones, in the order of their times.
func (a *Archive) filesFrom(at time.Time) []File {
	files := slices.Concat(a.journals, a.fulls)
	slices.SortStableFunc(files, func(f, g File) int { return f.Time.Compare(g.Time) })
	i, _ := slices.BinarySearchFunc(files, at, func(f File, at time.Time) int { return f.Time.Compare(at) })
	return files[max(0, i-1):]
}

// lateSearch looks for changes that were made by the time at, and arrived later.
type lateSearch struct {
	at  time.Time
	rev kv.Revision // the newest one that is known to be made by then
	// arrival is when the first change after the moment arrived whose time at the source is unknown.
	arrival time.Time
	behind  bool // changes may be missing
	overdue bool // the last file has promised another one before the moment
}

// endsWith takes the next file, and reports whether later ones can tell no more.
func (s *lateSearch) endsWith(f File, m *manifest.Manifest) bool {
	passed := !f.Time.Before(s.at)
	s.overdue = m.Source != nil && !m.Source.Due.IsZero() && m.Source.Due.Before(s.at)
	if m.Source == nil {
		return passed
	}
	if later, ok := manifest.TickAfter(m.Source.Ticks, s.at); ok {
		s.rev, s.behind = max(s.rev, later.From-1), false
		return true
	}
	if len(m.Source.Ticks) > 0 {
		s.rev = max(s.rev, f.Revision)
	} else if first, ok := manifest.TickAfter(m.Ticks, s.at); ok && s.arrival.IsZero() {
		s.arrival = time.UnixMilli(int64(first.Millis))
	}
	span := m.Source.Behind
	began := !span.First.IsZero() && span.First.Before(s.at)
	if began && m.Source.IsBehind() {
		s.behind = true
		return false
	}
	s.behind = began && !s.arrival.IsZero() && !s.arrival.After(span.Last)
	return !s.arrival.IsZero()
}
