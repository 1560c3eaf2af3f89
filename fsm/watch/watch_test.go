package watch

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/internal/budget"
	"github.com/settkv/sett/kv"
)

// store is a hub with a history in memory. Revision i+2 has put keys[i].
type store struct {
	*Hub
	keys  []string
	reads int
}

func newStore(t *testing.T) *store {
	s := &store{}
	s.Hub = NewHub(s)
	s.Publish(1, 1)
	t.Cleanup(s.Close)
	return s
}

func event(rev kv.Revision, key string) *kv.Event {
	return &kv.Event{Type: kv.EventPut, Revision: rev, Item: kv.Item{Key: key}}
}

func (*store) Hold(kv.Revision) func() { return nil }

func (s *store) Read(_ context.Context, from kv.Revision, r *Reading) error {
	s.reads++
	for rev := from; int(rev) < len(s.keys)+2 && !r.Done(); rev++ {
		if key := s.keys[rev-2]; r.Offer(rev, key) && r.Admit(key, budget.Value{}, budget.Value{}) {
			r.Add(event(rev, key))
		}
	}
	return nil
}

func (s *store) put(keys ...string) {
	for _, key := range keys {
		s.keys = append(s.keys, key)
		rev := kv.Revision(len(s.keys) + 1)
		re := &Revision{Rev: rev, Events: []*kv.Event{event(rev, key)}}
		re.Reserve(len(key), 0)
		s.Add(re)
	}
	s.Publish(kv.Revision(len(s.keys)+1), 1)
}

func (s *store) watch(t *testing.T, q kv.Watch) *Watcher {
	t.Helper()
	w, err := s.Watch(q)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

func TestWatchersReceiveTheirRange(t *testing.T) {
	for _, ring := range []int{ringBytes, 0} {
		for q, want := range map[kv.Range][]string{
			{Start: "a", End: "a\x00"}: {"a"}, kv.PrefixRange("a"): {"a", "ab"}, {Start: "ab", End: "c"}: {"ab", "b"},
		} {
			synctest.Test(t, func(t *testing.T) {
				s := newStore(t)
				s.RingBytes = ring
				w := s.watch(t, kv.Watch{Range: q})
				s.put("0", "a", "ab", "b", "c")
				b, err := w.Next(t.Context())
				var got []string
				for _, e := range b.Events {
					got = append(got, e.Item.Key)
				}
				if err != nil || !slices.Equal(got, want) || b.Revision != 6 || (s.reads > 0) != (ring == 0) {
					t.Errorf("%q with a ring of %d: %q up to %d in %d reads of history, want %q: %v", q, ring, got, b.Revision, s.reads, want, err)
				}
			})
		}
	}
}

func TestHistoryComesInBatches(t *testing.T) {
	s := newStore(t)
	const keys = 2*batchEvents + 1
	for i := range keys {
		s.put(fmt.Sprint(i))
	}
	w := s.watch(t, kv.Watch{From: 1})
	for next := kv.Revision(2); next < keys+2; {
		b, err := w.Next(t.Context())
		if n := len(b.Events); err != nil || n == 0 || n > batchEvents || b.Events[0].Revision != next || b.Events[n-1].Revision != b.Revision || b.Partial {
			t.Fatalf("from %d: %d events up to %d: %v", next, n, b.Revision, err)
		}
		next = b.Revision + 1
	}
}

func TestClosedWatcherLeavesTheHub(t *testing.T) {
	s := newStore(t)
	s.put("a")
	w := s.watch(t, kv.Watch{Range: kv.PrefixRange("a")})
	w.Close()
	if b, err := w.Next(t.Context()); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("%+v: %v", b, err)
	}
	if len(s.idle) > 0 || s.spans != nil || s.Watched() {
		t.Errorf("%v are idle of %d watchers", s.idle, s.watching.Load())
	}
}

// A watch reports its progress in time, also if each call of Next is interrupted before.
func TestInterruptedWatchReportsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newStore(t).watch(t, kv.Watch{Progress: 100 * time.Millisecond})
		for range 101 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			_, err := w.Next(ctx)
			cancel()
			if err == nil {
				return
			}
		}
		t.Error("no progress was reported")
	})
}

// One delivery may hold many revisions with big values.
func TestUnpublishedRevisionsAreBounded(t *testing.T) {
	s := newStore(t)
	for rev := range kv.Revision(1000) {
		re := &Revision{Rev: rev + 2}
		re.Reserve(3, 64<<10)
		if s.Add(re); s.fresh.bytes > ringBytes {
			t.Fatalf("%d revisions take %d bytes", rev+1, s.fresh.bytes)
		}
	}
	if (&Revision{}).Reserve(3, revisionBytes) {
		t.Error("a big revision is kept in memory")
	}
}

func TestFutureWatchWaitsForItsRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		w := s.watch(t, kv.Watch{From: 4, Future: true, Progress: time.Second})
		s.put("a")
		if b, err := w.Next(t.Context()); err != nil || len(b.Events) > 0 || b.Revision != 2 {
			t.Fatalf("before its revision: %+v, %v", b, err)
		}
		s.put("b", "c")
		if b, err := w.Next(t.Context()); err != nil || len(b.Events) != 1 || b.Events[0].Revision != 4 {
			t.Fatalf("at its revision: %+v, %v", b, err)
		}
	})
}

func TestPositionNeverPassesAnEvent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		w := s.watch(t, kv.Watch{Range: kv.PrefixRange("a")})
		for i, want := range []kv.Revision{2, 0, 0} {
			s.put("bab"[i : i+1])
			synctest.Wait()
			if got := w.Position(); got != want {
				t.Errorf("at revision %d: position %d, want %d", i+2, got, want)
			}
		}
	})
}

func TestPreviousValuesAreReadOnceOrFromTheHistory(t *testing.T) {
	for _, readable := range []bool{true, false} {
		s := newStore(t)
		plain, asks := s.watch(t, kv.Watch{}), s.watch(t, kv.Watch{Previous: true})
		s.keys = []string{"a"}
		complete := event(2, "a")
		s.Add(&Revision{Rev: 2, Events: []*kv.Event{event(2, "a")}, WithPrevious: func() []*kv.Event {
			if !readable {
				return nil
			}
			return []*kv.Event{complete}
		}})
		s.Publish(2, 1)
		if b, err := plain.Next(t.Context()); err != nil || len(b.Events) != 1 || b.Events[0] == complete || s.reads > 0 {
			t.Errorf("without previous values: %+v after %d reads: %v", b, s.reads, err)
		}
		if b, err := asks.Next(t.Context()); err != nil || len(b.Events) != 1 || (b.Events[0] == complete) != readable || (s.reads == 0) != readable {
			t.Errorf("readable %t: %+v after %d reads: %v", readable, b, s.reads, err)
		}
	}
}

// bigRevision is a history in which only this revision has changes: bigChanges of 1 MiB each.
type bigRevision kv.Revision

const bigChanges = 20

func (bigRevision) Hold(kv.Revision) func() { return nil }

func (b bigRevision) Read(_ context.Context, _ kv.Revision, r *Reading) error {
	rev, key := kv.Revision(b), strings.Repeat("k", 1<<20)
	for i := 0; i < bigChanges && !r.Done(); i++ {
		if r.Offer(rev, key) && r.Admit(key, budget.Value{}, budget.Value{}) {
			r.Add(event(rev, key))
		}
	}
	return nil
}

// chainedRevisions is a history in which revisions 2 and 3 are too big for a batch. The last change of each is small.
type chainedRevisions struct{}

func (chainedRevisions) Hold(kv.Revision) func() { return nil }

func (chainedRevisions) Read(_ context.Context, _ kv.Revision, r *Reading) error {
	for rev := r.from; rev <= 3; rev++ {
		for _, key := range []string{strings.Repeat("k", revisionBytes+1), "k"} {
			if !r.Done() && r.Offer(rev, key) && r.Admit(key, budget.Value{}, budget.Value{}) {
				r.Add(event(rev, key))
			}
		}
	}
	return nil
}

func TestLastPartOfARevisionEndsItsBatch(t *testing.T) {
	t.Parallel()
	s := &store{Hub: NewHub(chainedRevisions{})}
	defer s.Close()
	s.Publish(3, 1)
	w := s.watch(t, kv.Watch{From: 2})
	for i, rev := range []kv.Revision{2, 2, 3, 3} {
		b, err := w.Next(t.Context())
		if err != nil || len(b.Events) != 1 || b.Events[0].Revision != rev || b.Partial != (i%2 == 0) {
			t.Fatalf("batch %d has %d events, partial %v: %v", i, len(b.Events), b.Partial, err)
		}
	}
}

// The history can have a revision before it is published.
func TestNoProgressWithinAnUnpublishedRevision(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &store{Hub: NewHub(bigRevision(3))}
		defer s.Close()
		s.Publish(2, 1)
		w := s.watch(t, kv.Watch{From: 2, Progress: time.Millisecond})
		if b, err := w.Next(t.Context()); err != nil || !b.Partial {
			t.Fatalf("partial %v: %v", b.Partial, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if b, err := w.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%d events up to revision %d: %v", len(b.Events), b.Revision, err)
		}
	})
}

func TestDozingWatcherResumesOnce(t *testing.T) {
	for name, rouse := range map[string]func(*store, *Watcher){
		"change":  func(s *store, _ *Watcher) { s.put("a") },
		"restore": func(s *store, _ *Watcher) { s.Publish(9, 9) },
		"stop":    func(s *store, _ *Watcher) { s.Stop(errors.New("stopped")) },
		"close":   func(_ *store, w *Watcher) { w.Close() },
		"one":     func(_ *store, w *Watcher) { w.Rouse() },
		"all":     func(s *store, _ *Watcher) { s.Rouse() },
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newStore(t)
			w := s.watch(t, kv.Watch{Range: kv.PrefixRange("a")})
			resumed := make(chan struct{}, 2)
			resume := func() { resumed <- struct{}{} }
			want := func(n int) {
				if synctest.Wait(); len(resumed) != n {
					t.Fatalf("%s: resumed %d times, want %d", name, len(resumed), n)
				}
			}
			ended, cancel := context.WithCancel(t.Context())
			if cancel(); w.DozeAtMost(resume, 0, t.Context(), ended) || !w.DozeAtMost(resume, 0, t.Context()) {
				t.Fatal("an idle watcher must doze, but only while its contexts last")
			}
			s.put("b")
			want(0)
			rouse(s, w)
			want(1)
			w.Rouse()
			want(1)
			if dozes := w.DozeAtMost(resume, 0); dozes != (name == "one" || name == "all") {
				t.Errorf("%s: dozes again: %v", name, dozes)
			}
		})
	}
}

func TestDozingWatcherResumesForProgressAndAtItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newStore(t)
		w := s.watch(t, kv.Watch{Range: kv.PrefixRange("a"), Progress: time.Minute})
		resumed, began := make(chan struct{}, 1), time.Now()
		want := func(limit, at time.Duration, rev kv.Revision) {
			t.Helper()
			if w.DozeAtMost(func() { resumed <- struct{}{} }, limit) {
				<-resumed
			}
			b, err := w.Next(t.Context())
			if took := time.Since(began).Round(time.Second); err != nil || b.Revision != rev || took != at {
				t.Fatalf("revision %d after %v, want %d after %v: %v", b.Revision, took, rev, at, err)
			}
		}
		want(time.Second, time.Second, 0)
		want(time.Hour, time.Minute, 1)
		s.put("a")
		want(0, time.Minute, 2)
	})
}
