package fsm

import (
	"cmp"
	"context"
	"time"

	"github.com/settkv/sett/internal/base/undo"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// clockSlack is how far a client's time may be ahead of the cluster's clock, and still mean the present.
const clockSlack = time.Minute

// timeline converts between the revisions of one commit and their times.
type timeline struct {
	mvcc.Attributions
	f *FSM
}

func (f *FSM) timelineOf(im *mvcc.Image) *timeline {
	t := &timeline{mvcc.Attributions{Image: im}, f}
	for _, r := range f.pub.Load().restored {
		if r.Revision == im.State.Base {
			t.Base = kv.Attribution{Time: codec.TimeOf(r.Clock), Author: r.Author, Cause: kv.CauseRestore}
		}
	}
	return t
}

// at returns the newest revision that was made by the time at. It is below the oldest revision if the history begins later.
func (t *timeline) at(at time.Time) (kv.Revision, error) {
	if now, ok := t.f.ClusterTime(); ok && at.After(now.Add(clockSlack)) {
		return 0, kv.Errorf(kv.CodeInvalidArgument, "%s is in the future, the cluster's time is %s; check the date and the time zone",
			at.Format(time.RFC3339), now.In(at.Location()).Format(time.RFC3339))
	}
	return t.RevisionAt(codec.Millis(at))
}

// keeps returns an error that says where the history begins, unless it has revision rev. The error has its time in zone.
func (t *timeline) keeps(rev kv.Revision, zone *time.Location) error {
	s := &t.Image.State
	if rev >= s.Compact {
		return nil
	}
	oldest, err := t.Of(s.Compact)
	if err != nil {
		return err
	}
	when := ""
	if !oldest.Time.IsZero() {
		when = " of " + oldest.Time.In(zone).Format(time.RFC3339Nano)
	}
	if s.Compact == s.Base {
		when += ", which restored a backup"
	}
	return kv.AsError(s.Compacted(rev)).Restate("the history does not reach back that far: it begins with the result of revision %d%s", s.Compact, when)
}

// filter resolves a selection of the keys that visible accepts. The filter may begin before the history.
func (t *timeline) filter(q *kv.Selection, visible func(key string) bool) (f mvcc.Filter, err error) {
	newest, matches := t.Image.State.Rev, q.Matcher()
	if rev := max(q.From, q.To); rev > newest {
		return f, mvcc.ErrFuture(rev, newest)
	}
	f = mvcc.Filter{From: max(q.From, mvcc.FirstRevision+1), To: cmp.Or(q.To, newest), Author: q.Author}
	f.Key = func(key string) bool { return matches(key) && visible(key) }
	if !q.Since.IsZero() {
		f.From, err = t.at(q.Since.Add(-time.Millisecond))
		f.From++
	}
	if err == nil && !q.Until.IsZero() {
		f.To, err = t.RevisionAt(codec.Millis(q.Until))
	}
	return f, err
}

// RevisionAt returns the newest revision that was made by the cluster time at. It returns compacted if the history begins later.
func (f *FSM) RevisionAt(at time.Time) (kv.Revision, error) {
	return readOne(f, func(im *mvcc.Image) (kv.Revision, error) {
		t := f.timelineOf(im)
		rev, err := t.at(at)
		if err != nil {
			return 0, err
		}
		return rev, t.keeps(rev, at.Location())
	})
}

// OldestTime returns the time of the oldest revision that is kept. It is zero for the revision of the empty store.
func (f *FSM) OldestTime() (time.Time, error) {
	return readOne(f, func(im *mvcc.Image) (time.Time, error) {
		a, err := f.timelineOf(im).Of(im.State.Compact)
		return a.Time, err
	})
}

// Attribute replaces each event by a copy with its Attribution, if the history still has that. The copies have an Author only if
// authors is set.
func (f *FSM) Attribute(events []*kv.Event, authors bool) error {
	return f.reading(func(im *mvcc.Image) error {
		t := f.timelineOf(im)
		for i, e := range events {
			a, err := t.Of(e.Revision)
			if err != nil {
				return err
			}
			if !authors {
				a.Author = ""
			}
			if !a.Time.IsZero() {
				events[i] = &kv.Event{Type: e.Type, Revision: e.Revision, Item: e.Item, Previous: e.Previous, Attribution: &a}
			}
		}
		return nil
	})
}

// Changes returns a page of the revisions that q selects, as far as they are kept. It leaves out the keys that visible rejects.
// admit is called for each revision of the page.
func (f *FSM) Changes(q kv.ChangesQuery, visible func(key string) bool, admit kv.Admit) (kv.Changes, error) {
	return readOne(f, func(im *mvcc.Image) (page kv.Changes, err error) {
		s, t := &im.State, f.timelineOf(im)
		oldest, unreadable := t.Of(s.Compact)
		filter, err := t.filter(&q.Selection, visible)
		if err := cmp.Or(unreadable, err); err != nil {
			return page, err
		}
		restore := oldest.Cause == kv.CauseRestore && filter.From <= s.Base && s.Base <= filter.To &&
			len(q.Kinds) == 0 && (q.Author == "" || q.Author == oldest.Author)
		filter.From = max(filter.From, s.Compact+1)
		page = kv.Changes{Revision: s.Rev, OldestRevision: s.Compact, OldestTime: oldest.Time}
		switch page.Revisions, page.Next, err = im.Summaries(filter, &q, admit); {
		case !restore || page.Next != 0:
		case len(page.Revisions) == q.Limit:
			page.Next = s.Base
		default:
			page.Revisions = append(page.Revisions, kv.RevisionSummary{Revision: s.Base, Attribution: oldest})
		}
		return page, err
	})
}

// PlanUndo returns the plan of an undo of the keys that visible accepts, for the front ends of this module. It returns compacted
// unless the history has all selected revisions, and the state before them.
func (f *FSM) PlanUndo(q kv.Undo, permit Permit, visible func(key string) bool) (undo.Plan, error) {
	filter, err := readOne(f, func(im *mvcc.Image) (mvcc.Filter, error) {
		t := f.timelineOf(im)
		filter, err := t.filter(&q.Selection, visible)
		if err != nil {
			return filter, err
		}
		return filter, t.keeps(filter.From-1, q.Since.Location())
	})
	if err != nil {
		return undo.Plan{}, err
	}
	p := mvcc.UndoPlanner{Filter: filter, Overwrite: q.Overwrite, Reopen: f.reopen, Now: func() uint64 {
		ms, _ := f.clock.Now() // without it, the planner has the time of the last commit
		return ms
	}}
	p.Owns, p.Settings = caller{f.Access(), permit}.owns, f.pub.Load().settings
	return undo.Plan{From: filter.From, To: filter.To, Each: func(ctx context.Context, visit func(*undo.Step) error) error {
		// The undo's own writes can push its history out of the undo window. If that is gone already, Reopen fails.
		if release, ok := f.holds.take(filter.From-1, maxBackup); ok {
			defer release()
		}
		var visitErr error // it may report the corruption of another node
		err := p.Each(ctx, func(s *undo.Step) error {
			visitErr = visit(s)
			return visitErr
		})
		if visitErr != nil {
			return visitErr
		}
		return f.failIfCorrupt(err)
	}}, nil
}
