package archive

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/internal/manifest"
	"github.com/settkv/sett/kv"
)

// ErrBehind is the error for a moment whose data the backups of a standby can't tell.
var ErrBehind = errors.New("these are the backups of a standby that was behind its source or down at that time")

// PendingError is ErrBehind for a moment near or after a standby's last file. If the standby still runs, it saves a
// file that tells more by the time of day Due. That has passed for a standby that saves only full backups.
type PendingError struct{ Due time.Time }

func (e *PendingError) Error() string { return ErrBehind.Error() }

// Unwrap returns ErrBehind.
func (e *PendingError) Unwrap() error { return ErrBehind }

// MadeBy returns the newest revision that was made by the moment of p. In a standby's backups that may be beyond the
// plan's end, because their times are those of arrival. For example, a put of 09:00 arrives at 09:10, when a cut line
// is repaired. The journal of 09:10 then has its time at a source of Sett. With etcd it only shows the lag.
//
// A file that it can't read is an error only if a standby's earlier files leave the moment open.
func (a *Archive) MadeBy(ctx context.Context, p *Plan) (kv.Revision, error) {
	s := lateSearch{at: p.At, rev: p.End.Revision}
	for _, f := range a.filesFrom(p.At) {
		if f.Base > s.rev && s.arrival.IsZero() { // a gap
			return s.result(ErrBehind)
		}
		end, m, err := a.head(ctx, f)
		switch {
		case err != nil && f.Time.Before(p.At):
		case err != nil:
			return s.result(err)
		case s.early && s.forcedBy(f, end):
			return 0, ErrBehind
		case (s.early || s.behind) && f.Base == 0 && end.Revision > s.rev: // it can't tell when its changes were made
		case s.endsWith(f, m):
			s.early = false
			return s.result(ErrBehind)
		}
	}
	if s.behind {
		return 0, ErrBehind
	}
	return s.result(&PendingError{a.TimeOfDay(s.due)})
}

// savedByStandby reports whether a standby has saved f with that manifest. A journal may have the times of
// a former source.
func savedByStandby(f File, m *manifest.Manifest) bool {
	return m.Source != nil && (f.Base == 0 || !m.Source.Due.IsZero())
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
	// early is true if the last file is too early to show a lag at the moment. The next one comes by due.
	early bool
	due   time.Time
}

// forcedBy reports whether f, which ends at end, shows a forced switch after the moment. It looks like the file of a
// planned switch otherwise, but does not prove that all of the source's changes have arrived.
func (s *lateSearch) forcedBy(f File, end Point) bool {
	return !f.Time.Before(s.at) && end.Revision >= s.rev+kv.LostRevisions
}

// result returns the revision, or the error open if the files leave it open.
func (s *lateSearch) result(open error) (kv.Revision, error) {
	if s.behind || s.early {
		return 0, open
	}
	return s.rev, nil
}

// endsWith takes the next file, and reports whether later ones can tell no more.
func (s *lateSearch) endsWith(f File, m *manifest.Manifest) bool {
	s.early = false
	if m.Source == nil || m.Source.Restored {
		return !f.Time.Before(s.at)
	}
	s.early, s.due = savedByStandby(f, m) && !f.Time.After(s.at.Add(manifest.FarBehind)), m.Source.Due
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
