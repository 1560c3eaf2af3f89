package fsm

import (
	"context"
	"slices"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
)

// restoreUndo plans an undo of revisions that begin with a restore, or before one.
type restoreUndo struct {
	rd      *Reader
	planner *mvcc.UndoPlanner
	base    kv.Revision // of the current data set
}

// Each implements mvcc.UndoPlan.Each.
func (u restoreUndo) Each(ctx context.Context, visit func(*mvcc.UndoStep) error) error {
	if err := u.verify(ctx); err != nil {
		return err
	}
	return u.planner.Compare(ctx, u.open, visit)
}

// Survey implements mvcc.UndoPlan.Survey. The restore is torn if a key that is not selected would need a step.
func (u restoreUndo) Survey(ctx context.Context) (s mvcc.UndoSurvey, err error) {
	others := *u.planner
	others.Key = func(key string) bool {
		selected := u.planner.Key(key)
		s.Found = s.Found || selected
		return !selected && s.Torn == 0
	}
	err = others.Compare(ctx, u.open, func(*mvcc.UndoStep) error {
		s.Torn = u.base
		return nil
	})
	return s, err
}

// open returns the versions that mvcc.UndoPlanner.Compare needs.
func (u restoreUndo) open() (v mvcc.Versions, err error) {
	newest, err := u.rd.read()
	if err != nil {
		return nil, err
	}
	sets, err := dataSetsOf(newest, false)
	before := sets.at(u.planner.From - 1)
	switch {
	case err != nil:
	case newest.State.Base != u.base:
		err = kv.Errorf(kv.CodeConflict, "another backup was restored at revision %d meanwhile", newest.State.Base)
	case before.Rev >= u.planner.From:
		err = newest.State.Compacted(u.planner.From - 1)
	default:
		return mvcc.Versions{before, sets.at(u.planner.To), newest}, nil
	}
	newest.Close()
	return nil, err
}

// verify compares the replaced data set with its digest, which no scrub does.
//
// Invariant (corruption does not spread): a record that is missing on this node must not delete its key on all nodes.
func (u restoreUndo) verify(ctx context.Context) error {
	var want replaced
	var got integrity.Tally
	open := func() (mvcc.Versions, error) {
		v, err := u.open()
		if err != nil {
			return nil, err
		}
		list, err := replacedIn(v[0])
		if err != nil {
			v[0].Close()
			return nil, err
		}
		want = list[slices.IndexFunc(list, func(r replaced) bool { return r.Set == v[0].State.Set })]
		got.Digest.Base = want.Base
		return mvcc.Versions{want.image(v[0])}, nil
	}
	err := mvcc.EachKey(ctx, open, func(_ mvcc.Versions, key string, recs []*mvcc.Record) error {
		got.Replace(key, nil, recs[0])
		return nil
	})
	if err != nil {
		return err
	}
	return want.match(&got)
}

// match returns a corruption error unless got is the tally of all keys of r.
func (r *replaced) match(got *integrity.Tally) error {
	if got.Digest.Report(r.Rev).Hash == r.Digest {
		return nil
	}
	return kv.Errorf(kv.CodeCorruption, "the %d keys that the restore at revision %d replaced do not match their digest",
		got.Keys, r.Until)
}
