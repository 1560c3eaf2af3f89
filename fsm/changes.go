package fsm

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/clock"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// clockSlack is how far a client's time may be ahead of the cluster's clock, and still mean the present.
const clockSlack = time.Minute

// timeline converts between the revisions of one commit and their times of day.
type timeline struct {
	mvcc.Attributions
	rd          *Reader
	corrections clock.Corrections
	// replaced are the earlier data sets that RevisionAt searches too.
	replaced dataSets
}

func (rd *Reader) timelineOf(im *mvcc.Image) *timeline {
	t := &timeline{Attributions: mvcc.Attributions{Image: im}, rd: rd, corrections: rd.Corrections()}
	if clock, author, ok := rd.pub.Load().restoreAt(im.State.Base); ok {
		t.Base = kv.Attribution{Time: codec.TimeOf(clock), Author: author, Cause: kv.CauseRestore}
	}
	return t
}

// RevisionAt is like mvcc.Attributions.RevisionAt, in the data set that was current at the cluster time ms.
func (t *timeline) RevisionAt(ms uint64) (kv.Revision, error) {
	for _, im := range slices.Backward(t.replaced) {
		if ms < im.State.Clock {
			return t.rd.timelineOf(im).RevisionAt(ms)
		}
	}
	return t.Attributions.RevisionAt(ms)
}

// resolve returns the filter of a selection, which may reach back beyond restores, and the data sets of im's commit.
func (rd *Reader) resolve(im *mvcc.Image, q *kv.Selection, visible func(string) bool) (mvcc.Filter, dataSets, error) {
	sets, err := dataSetsOf(im, true)
	if err != nil {
		return mvcc.Filter{}, nil, err
	}
	t := rd.timelineOf(im)
	t.replaced = sets[1:]
	filter, err := t.filter(q, visible)
	return filter, sets, err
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
	err = t.bound(&f, q)
	return f, err
}

// RevisionAt returns the newest revision that was made by the time of day at. It returns compacted if the history
// begins later.
func (rd *Reader) RevisionAt(at time.Time) (kv.Revision, error) {
	return readOne(rd, func(im *mvcc.Image) (kv.Revision, error) {
		t := rd.timelineOf(im)
		cluster, err := t.past(at)
		if err != nil {
			return 0, err
		}
		rev, err := t.RevisionAt(codec.Millis(cluster))
		if err != nil {
			return 0, err
		}
		return rev, t.keeps(rev, at.Location())
	})
}

// OldestTime returns the time of the oldest revision that is kept. It is zero for the revision of the empty store.
func (rd *Reader) OldestTime() (time.Time, error) {
	return readOne(rd, func(im *mvcc.Image) (time.Time, error) {
		a, err := rd.timelineOf(im).Of(im.State.Compact)
		return a.Time, err
	})
}

// NewestTime returns the newest revision with its time, which is zero for the empty store.
func (rd *Reader) NewestTime() (rev kv.Revision, made time.Time, err error) {
	a, err := readOne(rd, func(im *mvcc.Image) (kv.Attribution, error) {
		rev = im.Rev
		return rd.timelineOf(im).Of(rev)
	})
	return rev, a.Time, err
}

// Attribute replaces each event by a copy with its Attribution, if the history still has that. The copies have an Author only if
// authors is set.
func (rd *Reader) Attribute(events []*kv.Event, authors bool) error {
	return rd.reading(func(im *mvcc.Image) error {
		t := rd.timelineOf(im)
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
func (rd *Reader) Changes(q kv.ChangesQuery, visible func(key string) bool, admit request.Admit) (kv.Changes, error) {
	if err := rd.checkCopied(); err != nil {
		return kv.Changes{}, err
	}
	return readOne(rd, func(im *mvcc.Image) (page kv.Changes, err error) {
		filter, sets, err := rd.resolve(im, &q.Selection, visible)
		if err != nil {
			return page, err
		}
		first := sets.unbroken()
		oldest, err := rd.timelineOf(first).Of(first.State.Compact)
		page = kv.Changes{Revision: im.State.Rev, OldestRevision: first.State.Compact, OldestTime: oldest.Time}
		for ; err == nil && len(sets) > 0 && page.Next == 0 && filter.From <= sets[0].State.Rev; sets = sets[1:] {
			err = rd.timelineOf(sets[0]).extend(&page, filter, q, admit)
		}
		return page, err
	})
}

// extend adds the selected revisions of t's data set to a page, the restore that made the data set included.
func (t *timeline) extend(page *kv.Changes, filter mvcc.Filter, q kv.ChangesQuery, admit request.Admit) error {
	s := &t.Image.State
	q.Limit -= len(page.Revisions)
	if q.Limit == 0 && len(page.Revisions) > 0 {
		page.Next = s.Rev
		return nil
	}
	base, err := t.Of(s.Base)
	if err != nil {
		return err
	}
	isBefore := func(r replaced) bool { return r.Until == s.Base && !r.ByCopy }
	undoable := slices.ContainsFunc(t.rd.pub.Load().replaced, isBefore)
	restore := base.Cause == kv.CauseRestore && (s.Compact == s.Base || undoable) &&
		filter.From <= s.Base && s.Base <= filter.To && len(q.Kinds) == 0 && (q.Author == "" || q.Author == base.Author)
	filter.From, filter.To = max(filter.From, s.Compact+1), min(filter.To, s.Rev)
	list, next, err := t.Image.Summaries(filter, &q, admit)
	for i := range list {
		list[i].Time = t.corrections.TimeOfDay(list[i].Time)
	}
	switch {
	case !restore || next != 0:
	case len(list) == q.Limit:
		next = s.Base
	default:
		list = append(list, kv.RevisionSummary{Revision: s.Base, Attribution: base})
	}
	page.Revisions, page.Next = append(page.Revisions, list...), next
	return err
}

// PlanUndo returns the plan of an undo of the keys that visible accepts, for the front ends of this module. It returns compacted
// unless the history has all selected revisions, and the state before them.
func (rd *Reader) PlanUndo(q kv.Undo, permit Permit, visible func(key string) bool) (mvcc.UndoPlan, error) {
	var base kv.Revision
	filter, err := readOne(rd, func(im *mvcc.Image) (mvcc.Filter, error) {
		filter, sets, err := rd.resolve(im, &q.Selection, visible)
		if err != nil {
			return filter, err
		}
		base = im.State.Base
		if q.Author != "" && filter.From <= base && len(sets) > 1 {
			return filter, kv.AsError(im.State.Compacted(filter.From-1)).Restate(
				"an undo by author does not reach back to the restore at revision %d; leave the author out", base)
		}
		err = rd.timelineOf(sets.at(filter.From-1)).keeps(filter.From-1, q.Since.Location())
		if err == nil && !q.Partial && sets.at(filter.To).Rev > filter.To {
			err = kv.NotApplied(kv.CodePreconditionFailed, "the history after revision %d is compacted, so the "+
				"undo can't tell which keys were deleted later; a partial one brings them back too", filter.To)
		}
		return filter, err
	})
	if err != nil {
		return mvcc.UndoPlan{}, err
	}
	p := mvcc.UndoPlanner{Filter: filter, Overwrite: q.Overwrite, Reopen: rd.reopen, Now: func() uint64 {
		ms, _ := rd.clock.Now() // without it, the planner has the time of the last commit
		return ms
	}}
	p.Owns, p.Settings = caller{rd.Access(), permit, rd.pub.Load().Level}.owns, rd.pub.Load().settings
	var planner undoPlanner = &p
	if filter.From <= min(base, filter.To) {
		planner = restoreUndo{rd: rd, planner: &p, base: base}
	}
	return rd.planOf(planner, filter.From, filter.To), nil
}

// undoPlanner has the functions of an mvcc.UndoPlan that read the history.
type undoPlanner interface {
	Each(ctx context.Context, visit func(*mvcc.UndoStep) error) error
	Survey(ctx context.Context) (mvcc.UndoSurvey, error)
}

func (rd *Reader) planOf(p undoPlanner, from, to kv.Revision) mvcc.UndoPlan {
	held := func(read func() error) error {
		if from > to {
			return nil
		}
		// The undo's own writes can push its history out of the undo window. If that is gone already, Reopen fails.
		if release, ok := rd.holds.take(from-1, maxBackup); ok {
			defer release()
		}
		return read()
	}
	plan := mvcc.UndoPlan{From: from, To: to}
	plan.Survey = func(ctx context.Context) (s mvcc.UndoSurvey, err error) {
		err = held(func() error {
			s, err = p.Survey(ctx)
			return err
		})
		return s, rd.failIfCorrupt(err)
	}
	plan.Each = func(ctx context.Context, visit func(*mvcc.UndoStep) error) error {
		var visitErr error // it may report the corruption of another node
		err := held(func() error {
			return p.Each(ctx, func(s *mvcc.UndoStep) error {
				visitErr = visit(s)
				return visitErr
			})
		})
		if visitErr != nil {
			return visitErr
		}
		return rd.failIfCorrupt(err)
	}
	return plan
}
