package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

var modelAuthors = []string{"", "ann", "10.0.0.7"}

// changed reports whether revision rev has changed a key.
func (o *model) changed(key string, rev kv.Revision) bool {
	return o.past[rev][key].ModRevision != o.past[rev-1][key].ModRevision
}

// took reports whether revision rev has changed a key by a take.
func (o *model) took(key string, rev kv.Revision) bool {
	it := o.past[rev][key]
	return o.changed(key, rev) && jobkey.IsJob(key) && jobkey.Attempts(it.Version, it.PutVersion) > 0
}

// selects reports whether q selects a change of a key by revision rev.
func (o *model) selects(q *kv.Selection, key string, rev kv.Revision) bool {
	return rev >= q.From && rev <= q.To && o.changed(key, rev) && (q.Author == "" || o.made[rev].Author == q.Author) &&
		(len(q.Prefixes) == 0 || strings.HasPrefix(key, q.Prefixes[0]))
}

// compareTimeline compares the times and authors of all kept revisions, some lists of changes, and some undos with the model.
func (r *modelRun) compareTimeline() {
	r.t.Helper()
	o := r.o
	for rev := max(o.oldest, 2); rev <= o.rev; rev++ {
		events := []*kv.Event{{Revision: rev}}
		if err := r.m.Attribute(events, true); err != nil || events[0].Attribution == nil || *events[0].Attribution != o.made[rev] {
			r.t.Fatalf("revision %d is by %+v, want %+v: %v", rev, events[0].Attribution, o.made[rev], err)
		}
		at, want := codec.TimeOf(codec.Millis(o.made[rev].Time)-1+r.rng.Uint64N(3)), o.rev
		for want >= o.oldest && o.made[want].Time.After(at) {
			want--
		}
		if got, err := r.m.RevisionAt(at); errors.Is(err, kv.ErrCompacted) != (want < o.oldest) || got != want {
			r.t.Fatalf("the revision at %v is %d, want %d of %d to %d: %v", at, got, want, o.oldest, o.rev, err)
		}
	}
	for range min(o.rev-o.oldest, 3) {
		q := kv.Selection{From: o.rev - kv.Revision(r.rng.Uint64N(uint64(o.rev-o.oldest))), Author: modelAuthors[r.rng.IntN(len(modelAuthors))]}
		q.To = min(o.rev, q.From+kv.Revision(r.rng.IntN(30)))
		if r.rng.IntN(3) == 0 {
			q.Prefixes = []string{modelKeys[r.rng.IntN(len(modelKeys))][:1]}
		}
		r.compareChanges(q)
		r.compareUndo(kv.Undo{Selection: q, Overwrite: r.rng.IntN(3) == 0})
	}
}

func anyKey(string) bool { return true }

func (r *modelRun) compareChanges(s kv.Selection) {
	r.t.Helper()
	var got, want []string
	all := r.o.keysSince(s.From - 1)
	for rev := s.To; rev >= s.From; rev-- {
		keys := slices.DeleteFunc(slices.Clone(all), func(key string) bool { return !r.o.selects(&s, key, rev) })
		if len(keys) > 0 {
			want = append(want, fmt.Sprintf("%d %v %d %q", rev, r.o.made[rev], len(keys), keys))
		}
	}
	for q := (kv.ChangesQuery{Selection: s, Limit: 1 + r.rng.IntN(5), Keys: len(all)}); q.To != 0; {
		page, err := r.m.Changes(q, anyKey, nil)
		if err != nil || len(page.Revisions) > q.Limit {
			r.t.Fatalf("%+v: %+v, %v", q, page, err)
		}
		for _, summary := range page.Revisions {
			var keys []string
			for _, k := range summary.Keys {
				keys = append(keys, k.Key)
			}
			slices.Sort(keys)
			got = append(got, fmt.Sprintf("%d %v %d %q", summary.Revision, summary.Attribution, summary.Count(), keys))
		}
		q.To = page.Next
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%+v lists\n%q, want\n%q", s, got, want)
	}
}

// onlyRepeated reports whether all changes of a key after revision last repeat its content, and have its author.
func (o *model) onlyRepeated(key string, last kv.Revision) bool {
	left, was := o.past[last][key]
	for rev := last + 1; rev <= o.rev; rev++ {
		it, is := o.past[rev][key]
		same := was == is && bytes.Equal(left.Value, it.Value) && left.ContentType == it.ContentType &&
			left.ExpiresAt.Equal(it.ExpiresAt) && left.Lease == it.Lease
		if o.changed(key, rev) && (!same || o.made[rev].Author != o.made[last].Author && !o.took(key, rev)) {
			return false
		}
	}
	return true
}

// undo describes the step of an undo for a key, or returns "" if there is none. clock decides which keys have expired.
func (o *model) undo(q *kv.Undo, key string, clock uint64) string {
	var first, last kv.Revision
	later := false // a change that is not selected has followed the last selected one
	for rev := q.From; rev <= o.rev; rev++ {
		if o.took(key, rev) && (q.Author != "" || rev > q.To) { // it is nobody's change, and no obstacle
			continue
		}
		switch {
		case !o.selects(&q.Selection, key, rev):
			later = later || o.changed(key, rev)
		case first == 0 || later && !q.Overwrite:
			first, later = rev, false
		}
		if o.selects(&q.Selection, key, rev) {
			last = rev
		}
	}
	before, was := o.past[first-1][key]
	now, is := o.keys[key]
	_, leased := o.leases[before.Lease]
	switch {
	case first == 0, was == is && bytes.Equal(before.Value, now.Value) && before.ContentType == now.ContentType &&
		before.ExpiresAt.Equal(now.ExpiresAt) && before.Lease == now.Lease:
		return ""
	case before.IsClaim() || now.IsClaim():
		return "skip claim"
	case !before.ExpiresAt.IsZero() && codec.Millis(before.ExpiresAt) < clock:
		return "skip expired"
	case before.Lease != 0 && !leased:
		return "skip lease-ended"
	case later && !q.Overwrite && !o.onlyRepeated(key, last):
		return "skip changed"
	case !was:
		return fmt.Sprint("remove ", now.ModRevision)
	case is:
		return fmt.Sprint("revert ", now.ModRevision, short(before), len(before.Value))
	}
	return fmt.Sprint("return ", now.ModRevision, short(before), len(before.Value))
}

func (r *modelRun) compareUndo(q kv.Undo) {
	r.t.Helper()
	im, err := r.m.read()
	if err != nil {
		r.t.Fatal(err)
	}
	im.Close()
	got, want := map[string]string{}, map[string]string{}
	for _, key := range r.o.keysSince(q.From - 1) {
		if step := r.o.undo(&q, key, im.State.Clock); step != "" {
			want[key] = step
		}
	}
	plan, err := r.m.PlanUndo(q, PermitAlways, anyKey)
	if err == nil {
		err = plan.Each(r.t.Context(), func(s *mvcc.UndoStep) error {
			got[s.Key] += string(s.Action) + " " + string(s.Reason)
			if s.Action == kv.UndoRemove {
				got[s.Key] += fmt.Sprint(s.Seen)
			} else if s.Action != kv.UndoSkip {
				it, err := s.Load()
				got[s.Key] += fmt.Sprint(s.Seen, short(*it), len(it.Value))
				return err
			}
			return nil
		})
	}
	if err != nil || !maps.Equal(got, want) {
		r.t.Fatalf("%+v plans\n%q, want\n%q: %v", q, got, want, err)
	}
}
