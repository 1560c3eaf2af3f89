package fsm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// compareScan compares a random scan of a kept revision with the model.
func (r *modelRun) compareScan(rev kv.Revision) {
	r.t.Helper()
	q := kv.Scan{Range: randomRange(r.rng), Reverse: r.rng.IntN(2) == 0}
	if r.rng.IntN(2) == 0 {
		q.Delimiter = "/"
	}
	if q.Range.Empty() {
		return
	}
	want := wantScan(slices.Collect(maps.Keys(r.o.past[rev])), q)
	s, err := r.m.Scan(q, rev)
	if err != nil {
		r.t.Fatal(err)
	}
	defer s.Close()
	var got []string
	for s.Next() {
		if r.rng.IntN(4) == 0 {
			s.opened = time.Time{} // makes the scan continue in a new commit
		}
		if e := s.Entry(); e.CommonPrefix != "" {
			got = append(got, "prefix "+e.CommonPrefix)
		} else if got = append(got, "item "+e.Item.Key); !reflect.DeepEqual(e.Item, r.o.past[rev][e.Item.Key]) {
			r.t.Fatalf("%+v at %d: %+v, want %+v", q, rev, short(e.Item), short(r.o.past[rev][e.Item.Key]))
		}
	}
	if s.Err() != nil || !slices.Equal(got, want) {
		r.t.Fatalf("%+v at %d: %q, want %q: %v", q, rev, got, want, s.Err())
	}
}

// compareView compares a random read-only transaction with the model.
func (r *modelRun) compareView() {
	r.t.Helper()
	tx := randomBranches(r.rng, r.o, 2)
	for op := range tx.Ops {
		if op.Kind != kv.OpTxn {
			*op = kv.Op{Kind: kv.OpRange, Range: randomRange(r.rng), Limit: r.rng.IntN(4), Reverse: r.rng.IntN(2) == 0, Query: randomQuery(r.rng, r.o.rev)}
		}
	}
	got, err := r.m.View(tx, 0, nil)
	want := r.o.decide(tx)
	if e := kv.AsError(err); want.Err != nil && e.Code == want.Err.Code && e.Reason == want.Err.Reason && e.Outcome == kv.OutcomeNone {
		return
	}
	if err != nil || !reflect.DeepEqual(Result{Txn: got}, want) {
		r.t.Fatalf("%s\nwant %s: %v", showResult(Result{Txn: got}), showResult(want), err)
	}
}

// compareUsage compares what random directories hold with the model.
func (r *modelRun) compareUsage() {
	r.t.Helper()
	q := request.UsageQuery{Directory: modelDirectories[r.rng.IntN(len(modelDirectories))], Depth: r.rng.IntN(4), Limit: 1 + r.rng.IntN(3)}
	var got, want []kv.Usage
	for more := true; more; more = q.From != "" {
		list, next, rev, err := r.m.Usage(q)
		if err != nil || rev != r.o.rev || next != "" && (len(list) != q.Limit || next <= q.From) {
			r.t.Fatalf("%+v: %v at %d: %v", q, list, rev, err)
		}
		got, q.From = append(got, list...), next
	}
	level := strings.Count(q.Directory, "/")
	deepest := level + q.Depth
	if level < kv.MaxDirectoryLevels { // such a query reads only counters
		deepest = min(deepest, kv.MaxDirectoryLevels)
	}
	for _, dir := range slices.Sorted(slices.Values(slices.Concat(modelDirectories, queueDirectories))) {
		if u := usageOf(r.o.keys, dir); u.Keys > 0 && strings.HasPrefix(dir, q.Directory) && strings.Count(dir, "/") <= deepest {
			u.Quota = r.o.quotas[dir]
			want = append(want, u)
		}
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("%+v: %v, want %v", q, got, want)
	}
}

// compareBackups compares a full backup of revision base, and one of the changes after it up to rev, with the model.
func (r *modelRun) compareBackups(base, rev kv.Revision) {
	r.t.Helper()
	data := map[string]kv.Item{}
	backups, age := r.m.agingBackups()
	read := func(q backupstream.Options) {
		b, err := backups.Open(q)
		if err != nil {
			r.t.Fatal(err)
		}
		defer b.Close()
		seen, last := map[string]bool{}, kv.Revision(0)
		for b.Next() {
			e := b.Entry()
			if seen[e.Item.Key] || e.Item.ModRevision <= q.Since || e.Item.ModRevision > q.Revision || q.Since != 0 && e.Item.ModRevision < last {
				r.t.Fatalf("%+v has %+v, which is out of place", q, short(e.Item))
			}
			seen[e.Item.Key], last = true, e.Item.ModRevision
			if delete(data, e.Item.Key); !e.Deleted {
				it := e.Item
				it.Value = append([]byte{}, it.Value...)
				data[it.Key] = it
			}
			if r.rng.IntN(4) == 0 {
				age()
			}
		}
		if h := b.Header(); b.Err() != nil || h.Base != q.Since || h.Revision != q.Revision {
			r.t.Fatalf("%+v: header %+v, %v", q, h, b.Err())
		}
	}
	read(backupstream.Options{Revision: base})
	read(backupstream.Options{Since: base, Revision: rev})
	if want := r.o.past[rev]; !maps.EqualFunc(data, want, func(a, b kv.Item) bool { return reflect.DeepEqual(a, b) }) {
		r.t.Fatalf("backups of %d and %d have %d keys, want %d, or they differ", base, rev, len(data), len(want))
	}
}

// compareHistory reads and scans every kept revision and compares it with the model.
func (r *modelRun) compareHistory() {
	r.t.Helper()
	m, o := r.m, r.o
	for range 5 {
		r.compareUsage()
		r.compareView()
	}
	for rev := o.oldest; rev <= o.rev; rev++ {
		r.compareScan(rev)
		r.compareBackups(o.oldest+kv.Revision(r.rng.Uint64N(uint64(rev-o.oldest)+1)), rev)
		for _, key := range modelKeys {
			got, _, err := m.Get(key, rev)
			want, exists := o.past[rev][key]
			if !exists {
				if !errors.Is(err, kv.ErrNotFound) {
					r.t.Fatalf("%q at %d: %v, want not-found", key, rev, err)
				}
				continue
			}
			if err != nil || !reflect.DeepEqual(got, want) {
				r.t.Fatalf("%q at %d: %+v, want %+v: %v", key, rev, short(got), short(want), err)
			}
		}
	}
	if o.oldest > 1 {
		var e *kv.Error
		if _, _, err := m.Get("a", o.oldest-1); !errors.As(err, &e) || e.Code != kv.CodeCompacted || e.OldestRevision != o.oldest {
			r.t.Fatalf("below the oldest revision %d: %v", o.oldest, err)
		}
	}
}

func short(it kv.Item) kv.Item {
	it.Value = it.Value[:min(8, len(it.Value))]
	return it
}

// dump returns all data that must be equal on all nodes. It omits the ends of change blocks and the progress of
// trimming. It trims first, so that the rest is comparable.
func (m *machine) dump() string {
	m.t.Helper()
	if _, err := m.Trim(context.Background()); err != nil {
		m.t.Fatal(err)
	}
	im, err := m.read()
	if err != nil {
		m.t.Fatal(err)
	}
	defer im.Close()
	kept, err := replacedIn(im)
	if err != nil {
		m.t.Fatal(err)
	}
	var out strings.Builder
	untrimmed := map[mvcc.DataSet]bool{} // each node keeps the compacted history that it had at the restore
	for _, r := range kept {
		untrimmed[r.Set] = true
		r.History = 0
		fmt.Fprintf(&out, "%+v\n", r)
	}
	it := im.Reader.Scan(engine.ScanOptions{})
	defer it.Close()
	for it.Next() {
		k, v := it.Key(), it.Value()
		set, _ := mvcc.SplitKey(k)
		switch {
		case string(k) == string(mvcc.MetadataKey(metaReplaced)):
		case untrimmed[set] && (k[0] == mvcc.SpaceChanges || k[0] == mvcc.SpaceHistory || k[0] == mvcc.SpacePieces):
		case k[0] == mvcc.SpaceChanges:
			b, err := mvcc.DecodeBlock(k, v, true)
			if err != nil {
				m.t.Fatal(err)
			}
			for _, c := range b.Changes {
				if c.Rev >= im.State.Compact {
					by := b.Attribution(c.Rev)
					if by.Approximate { // the time of its block, which differs from node to node
						by = kv.Attribution{}
					}
					fmt.Fprintf(&out, "%+v %+v\n", c, by)
				}
			}
		case string(k) != string(mvcc.MetadataKey(metaDigest)):
			fmt.Fprintf(&out, "%q %x\n", k, sha256.Sum256(v))
		}
	}
	if err := it.Err(); err != nil {
		m.t.Fatal(err)
	}
	s := im.State
	s.Position = codec.Position{}
	fmt.Fprintf(&out, "%+v\n%+v", s, m.Digest().Hash)
	return out.String()
}

// checkSpace checks that each piece of a value belongs to a record, that each record has its pieces, and that the
// counters match the data.
func (m *machine) checkSpace() {
	m.t.Helper()
	im, err := m.read()
	if err != nil {
		m.t.Fatal(err)
	}
	defer im.Close()
	type piece struct {
		set mvcc.DataSet
		mvcc.PieceName
	}
	var live, history, staged uint64
	owners, pieces := map[piece]*uint64{}, map[piece]int{}
	holds, counted := map[string]mvcc.Counter{}, map[string]mvcc.Counter{} // what directories hold, by the keys and by the counters
	var restore *restoring
	if v, ok, err := im.Reader.Get(mvcc.MetadataKey(metaRestore)); err != nil {
		m.t.Fatal(err)
	} else if ok {
		if restore, err = decodeRestoring(v); err != nil {
			m.t.Fatal(err)
		}
	}
	it := im.Reader.Scan(engine.ScanOptions{})
	defer it.Close()
	for it.Next() {
		k, count := it.Key(), &live
		set, rest := mvcc.SplitKey(k)
		switch {
		case set == im.State.Set:
		case restore != nil && set == restore.set:
			count = &staged
		default: // not trimmed yet
			continue
		}
		switch k[0] {
		case mvcc.SpaceCounters:
			c := mvcc.Counter{Name: string(k)}
			if err := c.Decode(it.Value()); err != nil {
				m.t.Fatal(err)
			}
			counted[c.Name] = c
			*count += uint64(len(rest)) + mvcc.CounterBytes
			continue
		case mvcc.SpaceLeases:
			if len(rest) > 0 { // not the number of leases
				*count += mvcc.LeaseBytes
			}
			continue
		case mvcc.SpacePieces:
			p, _ := mvcc.SplitPieceKey(k)
			pieces[piece{set, p}] = len(it.Value())
			continue
		case mvcc.SpaceHistory:
			count = &history
		case mvcc.SpaceCurrent:
		default:
			continue
		}
		rec, err := mvcc.DecodeRecord(it.Value())
		if err != nil {
			m.t.Fatal(err)
		}
		key := string(rest)
		if count == &history {
			key, _ = mvcc.KeyOfHistory(k)
		} else {
			for dir := range mvcc.Counted(key, m.metadata.quotas) {
				name := string(set.CounterKey(dir))
				c := holds[name]
				holds[name] = mvcc.Counter{Name: name, Keys: c.Keys + 1, Bytes: c.Bytes + uint64(len(key)) + rec.Size}
			}
		}
		*count += rec.Cost(key)
		for _, u := range rec.Runs {
			for i := range u.Count {
				if p := (piece{set, u.Piece(i)}); owners[p] != &live { // current records come first
					owners[p] = count
				}
			}
		}
	}
	if err := it.Err(); err != nil {
		m.t.Fatal(err)
	}
	if !maps.Equal(holds, counted) {
		m.t.Fatalf("directories hold %v and are counted as %v", holds, counted)
	}
	for p, count := range owners {
		if pieces[p] == 0 {
			m.t.Fatalf("the piece %+v is missing", p)
		}
		*count += uint64(pieces[p])
		delete(pieces, p)
	}
	if len(pieces) > 0 {
		m.t.Fatalf("no record has the pieces %v", pieces)
	}
	bs := im.ReadBlocks(0)
	defer bs.Close()
	for {
		b, err := bs.Next()
		if err != nil {
			m.t.Fatal(err)
		}
		if b == nil {
			break
		}
		for _, c := range b.Changes {
			if c.Rev > im.State.Trimmed {
				history += c.Cost() - c.ReplacedBytes // ReplacedBytes was counted above
			}
		}
	}
	if restore != nil && restore.live != staged {
		m.t.Fatalf("%d bytes of a restore are counted as %d", staged, restore.live)
	}
	if s := im.State; s.Live != live || s.History != history {
		m.t.Fatalf("%d bytes live and %d of history are counted as %d and %d", live, history, s.Live, s.History)
	}
}

func firstDifference(got, want string) string {
	g, w := strings.Split(got, "\n"), strings.Split(want, "\n")
	for i := range min(len(g), len(w)) {
		if g[i] != w[i] {
			return g[i] + "\nand\n" + w[i]
		}
	}
	return fmt.Sprintf("%d and %d lines", len(g), len(w))
}
