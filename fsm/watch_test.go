package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
)

// wantEvents returns the events that the model expects of a watch from the first revision.
func (o *model) wantEvents(w kv.Watch, upTo kv.Revision) (out []string) {
	for rev := max(w.From, mvcc.FirstRevision+1); rev <= upTo; rev++ {
		var lines []string
		for _, k := range modelKeys {
			if !w.Range.Contains(k) {
				continue
			}
			old, before := o.past[rev-1][k]
			cur, after := o.past[rev][k]
			e := &kv.Event{Revision: rev, Item: kv.Item{Key: k}}
			switch {
			case after && cur.ModRevision == rev:
				e.Type, e.Item = kv.EventPut, cur
			case before && !after:
				e.Type = kv.EventDelete
			default:
				continue
			}
			if before {
				e.Previous = &old
			}
			lines = append(lines, showEvent(e, w.Previous))
		}
		slices.Sort(lines)
		out = append(out, lines...)
	}
	return out
}

func showEvent(e *kv.Event, previous bool) string {
	kind := e.Type.String()
	if e.Type == kv.EventExpire {
		kind = "delete" // the model does not distinguish them
	}
	show := func(it *kv.Item) string {
		if it == nil {
			return "nil"
		}
		return fmt.Sprintf("%q=%d:%.20q %d %d %d %s %v", it.Key, len(it.Value), it.Value, it.CreateRevision, it.ModRevision, it.Version, it.ContentType, it.ExpiresAt)
	}
	s := fmt.Sprintf("%06d %s %s", e.Revision, kind, show(&e.Item))
	if previous {
		s += " was " + show(e.Previous)
	}
	return s
}

// follower consumes a watch and checks its guarantees: order, whole revisions, and correct progress.
type follower struct {
	w    kv.Watch
	got  []string
	next kv.Revision // first revision not received
	err  error
}

// take reads batches until everything up to rev has been received.
func (v *follower) take(ctx context.Context, f *FSM, rev kv.Revision) error {
	w, err := f.Watch(v.w)
	if err != nil {
		return err
	}
	defer w.Close()
	v.next = max(v.w.From, 1)
	var lines []string // events of revision last
	last := kv.Revision(0)
	flush := func() {
		slices.Sort(lines)
		v.got = append(v.got, lines...)
		lines = nil
	}
	for v.next <= rev {
		batch, err := w.Next(ctx)
		if err != nil {
			return err
		}
		for _, e := range batch.Events {
			if e.Revision < v.next || e.Revision < last {
				return fmt.Errorf("revision %d after %d was reported up to %d", e.Revision, last, v.next-1)
			}
			if e.Revision != last {
				flush()
			}
			last = e.Revision
			lines = append(lines, showEvent(e, v.w.Previous))
		}
		reported := batch.Revision
		if batch.Partial {
			reported++ // the rest of the revision follows
		}
		if last > reported || batch.Revision+1 < v.next {
			return fmt.Errorf("progress to %d with an event of %d, after %d", batch.Revision, last, v.next-1)
		}
		v.next = batch.Revision + 1
	}
	flush()
	return nil
}

func (v *follower) check(t *testing.T, o *model, rev kv.Revision) {
	t.Helper()
	if v.err != nil {
		t.Fatalf("%+v: %v", v.w, v.err)
	}
	var got []string
	for _, line := range v.got {
		if line[:6] <= fmt.Sprintf("%06d", rev) {
			got = append(got, line)
		}
	}
	want := o.wantEvents(v.w, rev)
	if !slices.Equal(got, want) {
		i := 0
		for i < min(len(got), len(want)) && got[i] == want[i] {
			i++
		}
		t.Fatalf("%+v: %d events, want %d; they differ from %d on:\n%s\nwant\n%s", v.w, len(got), len(want), i,
			strings.Join(got[i:min(i+3, len(got))], "\n"), strings.Join(want[i:min(i+3, len(want))], "\n"))
	}
}

// TestWatch follows random transactions with many watchers from all starting revisions, and compares their events with
// the model. The hub's memory is so small that watchers often read history.
func TestWatch(t *testing.T) {
	t.Parallel()
	for _, ring := range []int{16 << 20, 4000, 0} {
		t.Run(fmt.Sprintf("ring of %d", ring), func(t *testing.T) {
			seed := long.Seed(t)
			t.Logf("seed %d", seed)
			rng := rand.New(rand.NewPCG(seed, 21))
			m, o := newMachine(t), newModel()
			t.Cleanup(func() { m.FSM.Close() })
			m.hub.RingBytes = ring
			ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
			defer cancel()

			const rounds, watchers = 40, 60
			// Run the model first, so that the watchers know the last revision.
			var batches [][]Log
			for range rounds {
				var logs []Log
				for range 1 + rng.IntN(5) {
					tx := kv.Txn{Then: randomOps(rng)}
					cmd, err := encodeTxn(tx, 0)
					if err != nil {
						t.Fatal(err)
					}
					o.txn(tx)
					logs = append(logs, m.entry(o.clock, cmd))
				}
				batches = append(batches, logs)
			}
			var wg sync.WaitGroup
			var followers []*follower
			for range watchers {
				v := &follower{w: kv.Watch{Range: randomRange(rng), From: 1, Previous: rng.IntN(2) == 0, Progress: time.Millisecond}}
				if rng.IntN(4) == 0 {
					key := modelKeys[rng.IntN(len(modelKeys))]
					v.w.Range = kv.Range{Start: key, End: key + "\x00"}
				}
				if v.w.Range.Empty() {
					v.w.Range = kv.Range{}
				}
				followers = append(followers, v)
			}
			for i, logs := range batches {
				for n, v := range followers {
					if n%rounds == i { // the watchers start one after the other
						v.w.From = 1 + kv.Revision(rng.Uint64N(uint64(m.Info().Revision)+1))
						wg.Go(func() { v.err = v.take(ctx, m.FSM, o.rev) })
					}
				}
				m.ApplyBatch(logs)
			}
			wg.Wait()
			for _, v := range followers {
				v.check(t, o, o.rev)
			}
		})
	}
}

// TestWatchStarts checks the revisions at which a watch may start.
func TestWatchStarts(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	t.Cleanup(func() { m.FSM.Close() })
	for i := range 10 {
		m.mustTxn(put("k", fmt.Sprint(i)))
	}
	m.apply(EncodeCompact(6))
	m.mustTxn(put("k", "10"))
	m.mustTxn(put("k", "11")) // revision 13
	if err := m.store.Engine().Compact(context.Background()); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from kv.Revision
		want error
	}{{5, kv.ErrCompacted}, {15, kv.ErrInvalidArgument}, {6, nil}, {13, nil}, {14, nil}, {0, nil}} {
		w, err := m.Watch(kv.Watch{From: c.from})
		if !errors.Is(err, c.want) {
			t.Errorf("from %d: %v, want %v", c.from, err, c.want)
		}
		if err == nil {
			if w.Revision() != 13 {
				t.Errorf("a watch began at %d", w.Revision())
			}
			w.Close()
			w.Close()
		}
	}
	// The oldest revision is complete: a watch can still return the values that it replaced.
	w, err := m.Watch(kv.Watch{From: 6, Previous: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	b, err := w.Next(context.Background())
	if err != nil || len(b.Events) != 8 || b.Events[0].Previous == nil || string(b.Events[0].Previous.Value) != "3" || b.Revision != 13 {
		t.Fatalf("%+v: %v", b, err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	if b, err := w.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("%+v: %v", b, err)
	}
}

// A watcher whose history was compacted receives an error.
func TestWatchIsCompacted(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	t.Cleanup(func() { m.FSM.Close() })
	m.hub.RingBytes = 0
	m.mustTxn(put("k", "0"))
	w, err := m.Watch(kv.Watch{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	for i := range 9 {
		m.mustTxn(put("k", fmt.Sprint(i)))
	}
	m.apply(EncodeCompact(6))
	m.mustTxn(put("k", "last"))
	var e *kv.Error
	if b, err := w.Next(context.Background()); !errors.As(err, &e) || e.Code != kv.CodeCompacted || e.OldestRevision != 6 {
		t.Fatalf("%+v: %v", b, err)
	}
}

// An installed snapshot does not interrupt watches. Watchers read the new changes from the history in the snapshot.
func TestWatchThroughInstall(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 22))
	leader, lagging, o := newMachine(t), newMachine(t), newModel()
	t.Cleanup(func() { lagging.FSM.Close() })
	step := func(both bool) {
		tx := kv.Txn{Then: randomOps(rng)}
		cmd, err := encodeTxn(tx, 0)
		if err != nil {
			t.Fatal(err)
		}
		o.txn(tx)
		leader.ApplyBatch([]Log{leader.entry(o.clock, cmd)})
		if both {
			lagging.ApplyBatch([]Log{lagging.entry(o.clock, cmd)})
		}
	}
	for range 30 {
		step(true)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for range 60 {
		step(false)
	}
	upTo := o.rev
	var wg sync.WaitGroup
	var followers []*follower
	for i := range 6 {
		v := &follower{w: kv.Watch{From: 1 + kv.Revision(i*3), Previous: i%2 == 0, Progress: time.Millisecond}}
		followers = append(followers, v)
		wg.Go(func() { v.err = v.take(ctx, lagging.FSM, upTo) })
	}
	leader.snapshot()
	meta, rc, err := openSnapshot(leader.store)
	if err != nil {
		t.Fatal(err)
	}
	sink, err := createSink(lagging.store, meta)
	if err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	if _, err := io.Copy(io.MultiWriter(sink, &stream), rc); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(rc.Close(), sink.Close()); err != nil {
		t.Fatal(err)
	}
	if err := restoreSink(lagging, sink.ID()); err != nil {
		t.Fatal(err)
	}
	wg.Wait()
	for _, v := range followers {
		v.check(t, o, upTo)
	}
}

// One revision is one batch, even if it exceeds the usual size of a batch.
func TestBigRevisionIsWatchedWhole(t *testing.T) {
	long.Test(t)
	t.Parallel()
	m := newMachine(t)
	t.Cleanup(func() { m.FSM.Close() })
	w, err := m.Watch(kv.Watch{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	const n = 30_000
	for i := range n / 10_000 {
		ops := make([]kv.Op, 10_000)
		for j := range ops {
			ops[j] = put(fmt.Sprintf("key-%08d", i*10_000+j), "v")
		}
		m.mustTxn(ops...)
	}
	r := m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("key-")})
	if r.Ops[0].Deleted != n {
		t.Fatalf("%d deleted", r.Ops[0].Deleted)
	}
	puts, deletes := 0, 0
	for deletes == 0 {
		b, err := w.Next(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range b.Events {
			if e.Type == kv.EventPut {
				puts++
			} else {
				deletes++
			}
		}
	}
	if puts != n || deletes != n {
		t.Errorf("%d puts and %d deletes, want %d of each", puts, deletes, n)
	}
}

func TestWatchesEndWithTheMachine(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	w, err := m.Watch(kv.Watch{})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	done := make(chan error)
	go func() {
		_, err := w.Next(context.Background())
		done <- err
	}()
	m.FSM.Close()
	if err := <-done; !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("%v", err)
	}
	if _, err := m.Watch(kv.Watch{}); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("%v", err)
	}
}

// A watcher that still has history to read must not retry without end.
func TestWatchEndsWhenTheStoreIsGone(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("a", "1"))
	watch := func() *Watcher {
		w, err := m.Watch(kv.Watch{From: 1})
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	w, late := watch(), watch()
	defer w.Close()
	defer late.Close()
	if err := m.store.Close(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
	defer cancel()
	if b, err := w.Next(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("with the store closed: %+v, %v", b, err)
	}
	m.FSM.Close()
	if b, err := late.Next(context.Background()); !errors.Is(err, kv.ErrNotReady) {
		t.Errorf("with the machine closed: %+v, %v", b, err)
	}
}

// A revision that has lost a change block must not be reported as complete.
func TestWatchMissesNoPart(t *testing.T) {
	t.Parallel()
	for part := range uint32(3) {
		m := newMachine(t)
		t.Cleanup(func() { m.FSM.Close() })
		var puts []kv.Op
		for i := range 3000 {
			puts = append(puts, put(fmt.Sprintf("some/rather/long/key/%06d", i), "v"))
		}
		m.mustTxn(puts...)
		m.mustTxn(kv.Op{Kind: kv.OpDeleteRange})
		w, err := m.store.Engine().Begin()
		if err != nil {
			t.Fatal(err)
		}
		defer w.Discard()
		m.cfg.OnFatal = func(error) {}
		w.Delete(mvcc.DataSet(0).BlockKey(3, part))
		if err := w.Commit(m.state.Encode()); err != nil {
			t.Fatal(err)
		}
		watch, err := m.Watch(kv.Watch{From: 3})
		if err != nil {
			t.Fatal(err)
		}
		defer watch.Close()
		for err == nil {
			var b kv.WatchBatch
			if b, err = watch.Next(context.Background()); err == nil && b.Revision >= 3 {
				t.Fatalf("revision 3 was reported without block %d", part)
			}
		}
		if !errors.Is(err, kv.ErrCorruption) {
			t.Errorf("without block %d: %v", part, err)
		}
		m.failed.Store(nil)
		if err := m.Scrub(context.Background()); !errors.Is(err, kv.ErrCorruption) {
			t.Errorf("without block %d the data is verified: %v", part, err)
		}
	}
}

// A revision that is too big for memory is returned in parts. Each event comes once, and the revision is not reported
// as received before the last part.
func TestWatchBigRevision(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	const keys = 40
	value := strings.Repeat("v", 1<<20)
	for i := range keys {
		m.mustTxn(put(fmt.Sprintf("a/%02d", i), value), put(fmt.Sprintf("b/%02d", i), "small"))
	}
	// The change itself is small, but the values that it replaces are big.
	r := m.mustTxn(kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("a/")}, put("b/end", "x"))
	m.mustTxn(put("b/after", "x"))
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	w, err := m.Watch(kv.Watch{Range: kv.PrefixRange(""), From: r.Revision, Previous: true, Progress: time.Nanosecond})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var reported []string
	parts, open := 0, false
	for upTo := kv.Revision(0); upTo <= r.Revision; {
		b, err := w.Next(ctx)
		if err != nil {
			t.Fatal(err)
		}
		size := 0
		for _, e := range b.Events {
			if size += len(e.Item.Value); e.Previous != nil {
				size += len(e.Previous.Value)
			}
			reported = append(reported, fmt.Sprintf("%d %s", e.Revision, e.Item.Key))
			if e.Type == kv.EventDelete && (e.Previous == nil || len(e.Previous.Value) != len(value)) {
				t.Errorf("%s: previous %v", e.Item.Key, e.Previous == nil)
			}
		}
		if size > 6<<20 {
			t.Errorf("a batch of %d bytes", size)
		}
		if open && len(b.Events) == 0 {
			t.Error("progress was reported within a revision")
		}
		if open = b.Partial; open {
			parts++
			if b.Revision != r.Revision-1 {
				t.Errorf("a part of revision %d says that all up to %d was reported", r.Revision, b.Revision)
			}
		}
		upTo = b.Revision
	}
	var want []string
	for i := range keys {
		want = append(want, fmt.Sprintf("%d a/%02d", r.Revision, i))
	}
	want = append(want, fmt.Sprintf("%d b/end", r.Revision), fmt.Sprintf("%d b/after", r.Revision+1))
	slices.Sort(want)
	got := slices.Sorted(slices.Values(reported))
	if !slices.Equal(got, want) {
		t.Errorf("reported %q, want %q", got, want)
	}
	if parts < 5 {
		t.Errorf("%d parts", parts)
	}
}

// An event of a few bytes must not keep a log entry of a megabyte in memory, so it has a copy of its value.
func TestEventsDontHoldEntries(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	w, err := m.Watch(kv.Watch{Previous: true})
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	l := m.entry(0, mustTxnCommand(t, put("k", "one")), mustTxnCommand(t, put("k", "two")))
	m.ApplyBatch([]Log{l})
	clear(l.Data)
	b, err := w.Next(context.Background())
	if err != nil || len(b.Events) != 2 || string(b.Events[0].Item.Value) != "one" || string(b.Events[1].Item.Value) != "two" || string(b.Events[1].Previous.Value) != "one" {
		t.Errorf("%+v, %v", b, err)
	}
}

func TestWatchersThatAreBehindShareValues(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	one, two := strings.Repeat("1", 10_000), strings.Repeat("2", 10_000)
	m.mustTxn(put("k", one))
	m.mustTxn(put("k", two))
	var events [2]*kv.Event
	for i := range events {
		w, err := m.Watch(kv.Watch{From: m.Info().Revision, Previous: true})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		b, err := w.Next(t.Context())
		if err != nil || len(b.Events) != 1 || string(b.Events[0].Item.Value) != two || string(b.Events[0].Previous.Value) != one {
			t.Fatalf("watcher %d has %d events, or wrong values: %v", i, len(b.Events), err)
		}
		events[i] = b.Events[0]
	}
	if a, b := events[0], events[1]; &a.Item.Value[0] != &b.Item.Value[0] || &a.Previous.Value[0] != &b.Previous.Value[0] {
		t.Error("each watcher has read its own copy")
	}
}

// A watch for previous values may be rejected at the oldest revision, because the values that it replaced took too much
// space and were trimmed. The error names a revision at which the watch works.
func TestWatchGoesOnAtTheReportedRevision(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("big", strings.Repeat("v", 2*mvcc.OldestBytes)))
	oldest := m.mustTxn(del("big")).Revision
	m.mustTxn(put("k", "v"))
	m.apply(EncodeCompact(oldest))
	if _, err := m.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	next := func(from kv.Revision) (kv.WatchBatch, error) {
		w, err := m.Watch(kv.Watch{From: from, Previous: true})
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		return w.Next(context.Background())
	}
	_, err := next(oldest)
	var e *kv.Error
	if !errors.As(err, &e) || e.Code != kv.CodeCompacted {
		t.Fatalf("%v", err)
	}
	if b, err := next(e.OldestRevision); err != nil || len(b.Events) != 1 {
		t.Errorf("from %d, as reported: %+v, %v", e.OldestRevision, b, err)
	}
}
