package fsm

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/testing/crash"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// machine is an FSM under test with its log.
type machine struct {
	// rots is set by a test that corrupts the data store, which may then fail.
	rots  *atomic.Bool
	t     testing.TB
	dir   string
	store *snapshot.Store
	*FSM
	index uint64
	log   []Log // all entries, for delivery after a restart
	// batch is the size at which batches end, if not 0.
	batch int
	// origin identifies the process that runs the machine.
	origin uint64
}

// Get reads a key without a limit on memory.
func (m *machine) Get(key string, rev kv.Revision) (kv.Item, kv.Revision, error) {
	return m.FSM.Get(key, rev, nil)
}

// oneThread ends a long test in short runs. Those are for the race detector, which makes it take up to a minute and finds
// nothing: one thing happens after another here.
func oneThread(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("one thread")
	}
}

func newMachine(t testing.TB) *machine { return newMachineOf(t, testOrigin) }

func newMachineOf(t testing.TB, origin uint64) *machine {
	t.Helper()
	m := &machine{t: t, dir: filepath.Join(t.TempDir(), "state"), origin: origin}
	m.open()
	t.Cleanup(func() { _ = m.store.Close() })
	m.index++
	m.log = append(m.log, Log{Index: m.index, Term: 1, Configuration: true, Data: testConfiguration()})
	m.ApplyBatch(m.log)
	return m
}

func (m *machine) open() {
	m.t.Helper()
	rots := new(atomic.Bool)
	m.rots = rots
	var err error
	m.store, err = snapshot.OpenStore(snapshot.StoreConfig{
		Dir: m.dir, Engine: engine.Config{MinFreeBytes: 1 << 20}, Logger: slog.New(slog.DiscardHandler),
		OnFatal: func(err error) {
			if !rots.Load() || !errors.Is(err, engine.ErrCorrupt) {
				panic(fmt.Sprintf("fatal: %v", err))
			}
		},
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.FSM, err = Open(Config{Store: m.store, Origin: m.origin, Logger: slog.New(slog.DiscardHandler), OnFatal: func(err error) { panic(fmt.Sprintf("fatal: %v", err)) }})
	if err != nil {
		m.t.Fatal(err)
	}
	if m.batch > 0 {
		m.batchBytes = m.batch
	}
}

// testOrigin identifies the process that proposed all entries of the tests, and so receives all results.
const testOrigin = 7

// restart closes and opens the machine.
func (m *machine) restart() {
	m.t.Helper()
	if err := m.store.Close(); err != nil {
		m.t.Fatal(err)
	}
	m.open()
	m.redeliver()
}

// redeliver delivers the log after the snapshot again, as Raft does after a start.
func (m *machine) redeliver() {
	from := m.delivered
	var again []Log
	for _, l := range m.log {
		if l.Index > from && l.Index <= m.index {
			again = append(again, l)
		}
	}
	for part := range slices.Chunk(again, 64) {
		m.ApplyBatch(part)
	}
}

// entry appends an entry with the commands and the stamp to the log.
func (m *machine) entry(stamp uint64, cmds ...[]byte) Log {
	m.index++
	l := Log{Index: m.index, Term: 1, Data: encodeBatch(stamp, testOrigin, cmds)}
	m.log = append(m.log, l)
	return l
}

func (m *machine) apply(cmds ...[]byte) []Result {
	return m.ApplyBatch([]Log{m.entry(0, cmds...)})[0]
}

func (m *machine) txn(t kv.Txn) (kv.TxnResult, error) {
	m.t.Helper()
	cmd, err := EncodeTxn(t, 0)
	if err != nil {
		m.t.Fatal(err)
	}
	r := m.apply(cmd)[0]
	if r.Err != nil {
		return r.Txn, r.Err
	}
	return r.Txn, nil
}

func (m *machine) mustTxn(ops ...kv.Op) kv.TxnResult {
	m.t.Helper()
	r, err := m.txn(kv.Txn{Then: ops})
	if err != nil {
		m.t.Fatal(err)
	}
	return r
}

func put(key, value string) kv.Op { return kv.Op{Kind: kv.OpPut, Key: key, Value: []byte(value)} }
func del(key string) kv.Op        { return kv.Op{Kind: kv.OpDelete, Key: key} }

// checkDigest compares the FSM's digest with digests computed from the data on disk and from an export.
func (m *machine) checkDigest() {
	m.t.Helper()
	if err := m.Scrub(context.Background()); err != nil {
		m.t.Fatal(err)
	}
	l, r, err := m.Capture()
	if err != nil {
		m.t.Fatal(err)
	}
	defer r.Close()
	export := &machine{t: m.t, dir: filepath.Join(m.t.TempDir(), "export"), origin: m.origin}
	export.open()
	defer export.store.Close()
	sink, err := labelSink(export.store, l)
	if err != nil {
		m.t.Fatal(err)
	}
	if _, err := snapshot.WriteStream(sink, snapshot.Header{Label: l}, r); err != nil {
		m.t.Fatal(err)
	}
	if err := errors.Join(sink.Close(), restoreSink(export, sink.ID()), export.Scrub(context.Background())); err != nil {
		m.t.Fatal(err)
	}
	got, want := export.Digest(), m.Digest()
	if keys := export.Info().Keys; got != want || keys != m.Info().Keys {
		m.t.Fatalf("digest %+v with %d keys, in an export %+v with %d", want, m.Info().Keys, got, keys)
	}
}

func TestRevisionsAndAttributes(t *testing.T) {
	m := newMachine(t)
	r := m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "a", Value: []byte("1"), ContentType: "text/plain"})
	if r.Revision != 2 || !r.Ops[0].Created || r.Ops[0].ModRevision != 2 {
		t.Fatalf("first put: %+v", r)
	}
	if r := m.mustTxn(put("a", "1")); r.Revision != 3 || r.Ops[0].Created {
		t.Fatalf("an identical put is a change: %+v", r)
	}
	it, rev, err := m.Get("a", 0)
	if err != nil || rev != 3 || it.CreateRevision != 2 || it.ModRevision != 3 || it.Version != 2 || it.ContentType != "" {
		t.Fatalf("%+v at %d: %v", it, rev, err)
	}
	if r := m.mustTxn(del("nothing")); r.Revision != 3 || r.Ops[0].Deleted != 0 {
		t.Fatalf("a delete of nothing: %+v", r)
	}
	if r := m.mustTxn(put("n", "x"), del("n")); r.Revision != 3 {
		t.Fatalf("made and deleted in one transaction is no change: %+v", r)
	}
	if r := m.mustTxn(put("a", "x"), put("a", "y"), put("b", "z")); r.Revision != 4 {
		t.Fatalf("%+v", r)
	}
	if it, _, _ := m.Get("a", 0); it.Version != 3 || string(it.Value) != "y" {
		t.Fatalf("several changes are one: %+v", it)
	}
	if r := m.mustTxn(del("a"), put("a", "w")); r.Revision != 5 {
		t.Fatalf("%+v", r)
	}
	if it, _, _ := m.Get("a", 0); it.Version != 4 || it.CreateRevision != 2 {
		t.Fatalf("deleted and made again in one transaction: %+v", it)
	}
	m.mustTxn(del("a"))
	if _, rev, err := m.Get("a", 0); !errors.Is(err, kv.ErrNotFound) || rev != 6 {
		t.Fatalf("%d %v", rev, err)
	}
	m.mustTxn(put("a", "new"))
	if it, _, _ := m.Get("a", 0); it.Version != 1 || it.CreateRevision != 7 {
		t.Fatalf("made again: %+v", it)
	}
	for rev, want := range map[kv.Revision]string{2: "1", 4: "y", 5: "w", 7: "new"} {
		if it, at, err := m.Get("a", rev); err != nil || string(it.Value) != want || at != rev {
			t.Errorf("at %d: %q, %v", rev, it.Value, err)
		}
	}
	if _, _, err := m.Get("a", 8); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("the future: %v", err)
	}
	m.checkDigest()
}

func TestConditions(t *testing.T) {
	m := newMachine(t)
	m.mustTxn(put("k", "v"))
	m.mustTxn(put("k", "w"))
	cond := func(target kv.CondTarget, op kv.CondOp, n uint64) kv.Cond {
		return kv.Cond{Key: "k", Target: target, Op: op, Number: n}
	}
	for _, c := range []struct {
		name string
		cond kv.Cond
		want bool
	}{
		{"mod equal", cond(kv.CondModRevision, kv.CmpEqual, 3), true},
		{"mod differs", cond(kv.CondModRevision, kv.CmpEqual, 2), false},
		{"mod greater", cond(kv.CondModRevision, kv.CmpGreater, 2), true},
		{"create", cond(kv.CondCreateRevision, kv.CmpLessEqual, 2), true},
		{"version", cond(kv.CondVersion, kv.CmpGreaterEqual, 3), false},
		{"version not", cond(kv.CondVersion, kv.CmpNotEqual, 1), true},
		{"exists", cond(kv.CondExists, kv.CmpEqual, 1), true},
		{"exists not", cond(kv.CondExists, kv.CmpEqual, 0), false},
		{"value", kv.Cond{Key: "k", Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("w")}, true},
		{"value differs", kv.Cond{Key: "k", Target: kv.CondValue, Op: kv.CmpEqual, Value: []byte("v")}, false},
		{"absent is revision 0", kv.Cond{Key: "x", Target: kv.CondModRevision, Op: kv.CmpEqual}, true},
		{"absent less", kv.Cond{Key: "x", Target: kv.CondVersion, Op: kv.CmpLess, Number: 1}, true},
		{"no value equals absent", kv.Cond{Key: "x", Target: kv.CondValue, Op: kv.CmpEqual}, false},
	} {
		r, err := m.txn(kv.Txn{If: []kv.Cond{c.cond}, Then: []kv.Op{{Kind: kv.OpGet, Key: "k"}}, Else: nil})
		if err != nil || r.Succeeded != c.want || r.Revision != 3 {
			t.Errorf("%s: %+v, %v", c.name, r, err)
		}
		if !c.want && c.cond.Key == "k" && r.FailedRevision != 3 {
			t.Errorf("%s: failed revision %d", c.name, r.FailedRevision)
		}
	}
	r, err := m.txn(kv.Txn{If: []kv.Cond{cond(kv.CondExists, kv.CmpEqual, 0)}, Then: []kv.Op{put("k", "then")}, Else: []kv.Op{put("k", "else")}})
	if err != nil || r.Succeeded || r.Revision != 4 {
		t.Fatalf("%+v, %v", r, err)
	}
	if it, _, _ := m.Get("k", 0); string(it.Value) != "else" {
		t.Fatalf("%q", it.Value)
	}
}

// A number that was stored with the newline of echo is rejected. The error names the cause and the remedy.
func TestIncrOfALine(t *testing.T) {
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 100}))
	m.mustTxn(put("n", "5\n"))
	_, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpIncr, Key: "n", By: 1}}})
	if !errors.Is(err, kv.ErrConflict) || !strings.Contains(err.Error(), "it ends in a newline; store it without one") {
		t.Errorf("%v", err)
	}
}

func TestIncrAppendTouch(t *testing.T) {
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 300 << 10}))
	incr := func(by int64) kv.Op { return kv.Op{Kind: kv.OpIncr, Key: "n", By: by} }
	if r := m.mustTxn(incr(5)); r.Ops[0].Number != 5 || !r.Ops[0].Created {
		t.Fatalf("%+v", r)
	}
	if r := m.mustTxn(incr(-7)); r.Ops[0].Number != -2 {
		t.Fatalf("%+v", r)
	}
	for _, c := range []struct {
		start string
		by    int64
	}{{"x", 1}, {"", 1}, {" 1", 1}, {"1.0", 1}, {strconv.Itoa(math.MaxInt64), 1}, {strconv.Itoa(math.MinInt64), -1}, {"9223372036854775808", 1}, {"-1", math.MinInt64}} {
		m.mustTxn(put("n", c.start))
		before := m.Info().Revision
		if _, err := m.txn(kv.Txn{Then: []kv.Op{put("other", "x"), incr(c.by)}}); !errors.Is(err, kv.ErrConflict) {
			t.Errorf("incr of %q by %d: %v", c.start, c.by, err)
		}
		if m.Info().Revision != before {
			t.Errorf("a failing operation changed something")
		}
	}
	big := bytes.Repeat([]byte("0123456789"), 15_000) // in pieces
	m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "b", Value: big, ContentType: "text/x", TTL: time.Hour})
	m.mustTxn(kv.Op{Kind: kv.OpAppend, Key: "b", Value: []byte("tail")})
	it, _, err := m.Get("b", 0)
	if err != nil || !bytes.Equal(it.Value, append(slices.Clone(big), "tail"...)) || it.ContentType != "text/x" || it.ExpiresAt.IsZero() {
		t.Fatalf("append: %d bytes, %q, %v, %v", len(it.Value), it.ContentType, it.ExpiresAt, err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpAppend, Key: "b", Value: bytes.Repeat(big, 1)}}}); err != nil {
		t.Fatal(err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpAppend, Key: "b", Value: big}}}); !errors.Is(err, kv.ErrTooLarge) {
		t.Fatalf("beyond max-value-bytes: %v", err)
	}
	if _, err := m.txn(kv.Txn{Then: []kv.Op{{Kind: kv.OpTouch, Key: "absent", TTL: time.Second}}}); !errors.Is(err, kv.ErrNotFound) {
		t.Fatal(err)
	}
	before, _, _ := m.Get("b", 0)
	r := m.mustTxn(kv.Op{Kind: kv.OpTouch, Key: "b", TTL: 2 * time.Hour})
	after, _, err := m.Get("b", 0)
	if err != nil || after.ModRevision != r.Revision || after.Version != before.Version+1 || !after.ExpiresAt.After(before.ExpiresAt) || !bytes.Equal(after.Value, before.Value) {
		t.Fatalf("touch: %v %v", after.ExpiresAt, err)
	}
	m.mustTxn(put("b", "small"))
	if it, _, err := m.Get("b", 0); err != nil || string(it.Value) != "small" || !it.ExpiresAt.IsZero() {
		t.Fatalf("%q %v", it.Value, err)
	}
	if it, _, err := m.Get("b", r.Revision); err != nil || !bytes.Equal(it.Value, after.Value) {
		t.Fatalf("pieces of the past: %v", err)
	}
	m.checkDigest()
	m.restart()
	m.checkDigest()
}

func TestBigCommandInChunks(t *testing.T) {
	m := newMachine(t)
	value := bytes.Repeat([]byte("x"), 3<<20)
	cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "big", Value: value}}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	chunks := func(id uint64, term uint64, upTo int) (last []Result) {
		parts := slices.Collect(slices.Chunk(cmd, 200<<10))
		for i, p := range parts[:upTo] {
			m.index++
			l := Log{Index: m.index, Term: term, Data: encodeChunk(entry{origin: testOrigin, chunkID: id, chunkSeq: uint64(i), chunkLast: i == len(parts)-1, chunk: p})}
			m.log = append(m.log, l)
			last = m.ApplyBatch([]Log{l})[0]
		}
		return last
	}
	n := (len(cmd) + 200<<10 - 1) / (200 << 10)
	if r := chunks(1, 1, n-1); len(r) != 0 || m.Info().Revision != 1 {
		t.Fatalf("chunks are visible before the last: %+v", r)
	}
	// A restart in between loses no chunk, because the snapshot's label contains them.
	m.snapshot()
	m.restart()
	m.index++
	l := Log{Index: m.index, Term: 1, Data: encodeChunk(entry{origin: testOrigin, chunkID: 1, chunkSeq: uint64(n - 1), chunkLast: true, chunk: cmd[(n-1)*(200<<10):]})}
	m.log = append(m.log, l)
	if r := m.ApplyBatch([]Log{l})[0]; len(r) != 1 || r[0].Err != nil || r[0].Txn.Revision != 2 {
		t.Fatalf("%+v", r)
	}
	it, _, err := m.Get("big", 0)
	if err != nil || !bytes.Equal(it.Value, value) {
		t.Fatalf("%d bytes, %v", len(it.Value), err)
	}
	// The chunks of a leader that lost its term are dropped.
	chunks(2, 1, n-1)
	m.index++
	l = Log{Index: m.index, Term: 2, Data: encodeBatch(0, testOrigin, [][]byte{EncodeLead(time.Time{})})}
	m.log = append(m.log, l)
	m.ApplyBatch([]Log{l})
	if m.staging.waiting != 0 || len(m.staging.staged) != 0 {
		t.Fatalf("%d bytes are left staged", m.staging.waiting)
	}
	m.index++
	l = Log{Index: m.index, Term: 2, Data: encodeChunk(entry{origin: testOrigin, chunkID: 2, chunkSeq: uint64(n - 1), chunkLast: true})}
	m.log = append(m.log, l)
	if r := m.ApplyBatch([]Log{l})[0]; len(r) != 1 || r[0].Err == nil || r[0].Err.Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a committing chunk without the others: %+v", r)
	}
	m.checkDigest()
}

// TestLabelLetsGoOfChunks takes a snapshot in the middle of a big transaction. The chunks must not stay in memory after
// the transaction.
func TestLabelLetsGoOfChunks(t *testing.T) {
	m := newMachine(t)
	m.index++
	part := encodeChunk(entry{origin: testOrigin, chunkID: 1, chunk: make([]byte, 1<<20)})
	m.ApplyBatch([]Log{{Index: m.index, Term: 1, Data: part}})
	m.snapshot()
	for _, when := range []string{"taken", "read"} {
		if l, _ := m.store.Label(); len(l.State) > 0 {
			t.Errorf("the label holds %d bytes of unfinished transactions after it was %s", len(l.State), when)
		}
		m.restart()
	}
}

func TestTransactionLimit(t *testing.T) {
	oneThread(t)
	m := newMachine(t)
	ops := make([]kv.Op, kv.MaxTouchedKeys+1)
	for i := range ops {
		ops[i] = put(fmt.Sprintf("key-%06d", i), "v")
	}
	if _, err := EncodeTxn(kv.Txn{Then: ops}, 0); !errors.Is(err, kv.ErrTooLarge) {
		t.Fatalf("%v", err)
	}
	// At the limit it is one revision, in several parts on disk.
	if r := m.mustTxn(ops[:20_000]...); r.Revision != 2 || len(r.Ops) != 20_000 {
		t.Fatalf("revision %d, %d results", r.Revision, len(r.Ops))
	}
	m.checkDigest()
	m.restart()
	if i := m.Info(); i.Keys != 20_000 || i.Revision != 2 {
		t.Fatalf("%+v", i)
	}
	m.checkDigest()
}

// snapshot takes a local Raft snapshot as raft does.
func (m *machine) snapshot() {
	m.t.Helper()
	l, eng, err := m.Label()
	if err != nil {
		m.t.Fatal(err)
	}
	if err := commitLabel(m.store, l, eng); err != nil {
		m.t.Fatal(err)
	}
}

// receive installs the newest snapshot of another machine.
func (m *machine) receive(from *machine) error {
	m.t.Helper()
	meta, rc, err := openSnapshot(from.store)
	if err != nil {
		m.t.Fatal(err)
	}
	sink, err := createSink(m.store, meta)
	if err != nil {
		m.t.Fatal(err)
	}
	if _, err := io.Copy(sink, rc); err != nil {
		return errors.Join(err, sink.Cancel(), rc.Close())
	}
	if err := errors.Join(rc.Close(), sink.Close()); err != nil {
		m.t.Fatal(err)
	}
	return restoreSink(m, sink.ID())
}

// install streams the machine's state into another machine and replaces that one's state.
func (m *machine) install(t *testing.T) {
	t.Helper()
	m.snapshot()
	next := &machine{t: t, dir: filepath.Join(t.TempDir(), "state"), index: m.index, log: m.log, batch: m.batch, origin: m.origin}
	next.open()
	t.Cleanup(func() { _ = next.store.Close() })
	if err := next.receive(m); err != nil {
		t.Fatal(err)
	}
	if got, want := next.Digest(), m.Digest(); got != want {
		t.Fatalf("digest after the install %+v, want %+v", got, want)
	}
	next.checkDigest()
	if err := m.store.Close(); err != nil {
		t.Fatal(err)
	}
	*m = *next
}

func TestRetained(t *testing.T) {
	m := newMachine(t)
	for i := range 20 {
		cmd, err := EncodeTxn(kv.Txn{Then: []kv.Op{put("k", strings.Repeat("v", 99))}}, 0)
		if err != nil {
			t.Fatal(err)
		}
		m.ApplyBatch([]Log{m.entry(uint64(1000+10*i), cmd)}) // revision i+2 at 1000+10i, 100 bytes each
	}
	for _, c := range []struct {
		ms, bytes uint64
		want      kv.Revision
	}{
		{0, 0, 1}, {1000, 0, 1}, {1001, 0, 2}, {1010, 0, 2}, {1011, 0, 3}, {5000, 0, 21},
		{0, 100_000, 1}, {0, 2000, 1}, {0, 1000, 10}, {0, 1, 20}, {1100, 500, 15}, {1195, 500, 21},
	} {
		if got, err := m.Retained(c.ms, c.bytes); err != nil || got != c.want {
			t.Errorf("since %d, at most %d bytes: revision %d, want %d: %v", c.ms, c.bytes, got, c.want, err)
		}
	}
	m.apply(EncodeCompact(10))
	if got, err := m.Retained(0, 0); err != nil || got != 10 {
		t.Errorf("after compaction to 10: %d, %v", got, err)
	}
	w, err := m.store.Engine().Begin()
	if err != nil {
		t.Fatal(err)
	}
	w.Delete(dataset(0).blockKey(21, 0))
	if err := w.Commit(m.state.encode()); err != nil {
		t.Fatal(err)
	}
	var fatal error
	m.onFatal = func(err error) { fatal = err }
	if _, err := m.Retained(5000, 0); !errors.Is(err, kv.ErrCorruption) || !errors.Is(fatal, kv.ErrCorruption) {
		t.Errorf("without the newest changes: %v, the node stops with %v", err, fatal)
	}
}

// A node that was down receives hours of changes at once. If it leads later, it must not keep them all as long as the
// newest of them.
func TestRetainedAfterOneDelivery(t *testing.T) {
	one, bundled := newMachine(t), newMachine(t)
	const step = 2 * blockTime
	for i := range uint64(50) {
		one.ApplyBatch([]Log{one.entry((i+1)*step, mustTxnCommand(t, put("k", "v")))})
	}
	bundled.ApplyBatch(one.log[1:])
	for ms := uint64(step); ms < 52*step; ms += step / 4 {
		want, err := one.Retained(ms, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := bundled.Retained(ms, 0); err != nil || got != want {
			t.Errorf("since %d ms: revision %d after one delivery, %d after 50: %v", ms, got, want, err)
		}
	}
}

// Invariant (pure apply): nodes receive the same entries in different bundles, and must reach the same state.
func TestDeliveryDoesNotMatter(t *testing.T) {
	oneThread(t)
	seed := rand.Uint64()
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 3))
	var cmds [][]byte
	add := func(ops ...kv.Op) {
		cmd, err := EncodeTxn(kv.Txn{Then: ops}, 0)
		if err != nil {
			t.Fatal(err)
		}
		cmds = append(cmds, cmd)
	}
	big := bytes.Repeat([]byte("x"), 8<<20)
	var touches []kv.Op
	for i := range 9 {
		key := fmt.Sprintf("big%d", i)
		add(kv.Op{Kind: kv.OpPut, Key: key, Value: big})
		touches = append(touches, kv.Op{Kind: kv.OpTouch, Key: key, TTL: time.Hour})
	}
	add(touches...)
	for range 60 {
		add(randomOps(rng)...)
	}
	var want kv.Digest
	for i, most := range []int{1, len(cmds), 7} {
		m := newMachine(t)
		var logs []Log
		for _, c := range cmds {
			logs = append(logs, m.entry(1000, c))
		}
		for len(logs) > 0 {
			n := min(1+rng.IntN(most), len(logs))
			if most == len(cmds) {
				n = len(logs)
			}
			m.ApplyBatch(logs[:n])
			logs = logs[n:]
		}
		if i == 0 {
			want = m.Digest()
		} else if got := m.Digest(); got != want {
			t.Errorf("delivered by up to %d: %+v, one by one: %+v", most, got, want)
		}
		m.checkDigest()
	}
}

// The size of a transaction's answer is bounded, and the bound is lower if the transaction writes.
func TestReturnedValuesAreBounded(t *testing.T) {
	oneThread(t)
	m := newMachine(t)
	m.apply(EncodeInit("c", "sett", kv.ClusterSettings{MaxValueBytes: 8 << 20}))
	var dels, gets []kv.Op
	for i := range 9 {
		key := fmt.Sprint(i)
		m.mustTxn(kv.Op{Kind: kv.OpPut, Key: key, Value: make([]byte, 8<<20)})
		dels = append(dels, kv.Op{Kind: kv.OpDelete, Key: key, Previous: true})
		gets = append(gets, kv.Op{Kind: kv.OpGet, Key: key})
	}
	if _, err := m.View(kv.Txn{Then: gets}, 0, nil); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("72 MiB of values read: %v", err)
	}
	if r, err := m.View(kv.Txn{Then: gets[:8]}, 0, nil); err != nil || len(r.Ops) != 8 || len(r.Ops[7].Item.Value) != 8<<20 {
		t.Errorf("64 MiB of values read: %v", err)
	}
	if _, err := m.txn(kv.Txn{Then: dels[:2]}); !errors.Is(err, kv.ErrTooLarge) {
		t.Errorf("16 MiB of previous values: %v", err)
	}
	if r := m.mustTxn(dels[0]); len(r.Ops[0].Previous.Value) != 8<<20 {
		t.Errorf("%+v", r.Ops[0].Deleted)
	}
}

// A range delete removes as many keys as its limit allows and no more. Invariant (bounded apply): all ranges of a
// transaction share one bound.
func TestRangeLimits(t *testing.T) {
	oneThread(t)
	m := newMachine(t)
	for i := 0; i < kv.MaxTouchedKeys; i += 20_000 {
		ops := make([]kv.Op, 20_000)
		for j := range ops {
			ops[j] = put(fmt.Sprintf("k%06d", i+j), "v")
		}
		m.mustTxn(ops...)
	}
	all := kv.Op{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k")}
	m.mustTxn(put("k-one-more", "v"))
	var e *kv.Error
	if _, err := m.txn(kv.Txn{Then: []kv.Op{put("x", "v"), all}}); !errors.As(err, &e) || e.Code != kv.CodeTooLarge || m.Info().Keys != kv.MaxTouchedKeys+1 {
		t.Fatalf("%d keys: %v", m.Info().Keys, err)
	}
	page := all
	page.Limit = 1
	if r := m.mustTxn(page); r.Ops[0].Deleted != 1 || !r.Ops[0].More {
		t.Fatalf("a page: %+v", r.Ops[0])
	}
	reads := make([]kv.Op, 11)
	for i := range reads {
		reads[i] = kv.Op{Kind: kv.OpRange, Range: all.Range, Limit: kv.MaxRangeLimit, KeysOnly: true}
	}
	if _, err := m.txn(kv.Txn{Then: reads}); !errors.As(err, &e) || e.Code != kv.CodeTooLarge {
		t.Fatalf("eleven reads of ten thousand keys: %v", err)
	}
	if r := m.mustTxn(all); r.Ops[0].Deleted != kv.MaxTouchedKeys || m.Info().Keys != 0 {
		t.Fatalf("%+v", r.Ops[0])
	}
	m.checkDigest()
	m.restart()
	m.checkDigest()
}

// A delete loads only values that are stored in their records.
func TestDeleteNeedsNoValues(t *testing.T) {
	oneThread(t)
	m := newMachine(t)
	value := bytes.Repeat([]byte("x"), pieceBytes)
	for i := range 10 {
		ops := make([]kv.Op, 100)
		for j := range ops {
			ops[j] = kv.Op{Kind: kv.OpPut, Key: fmt.Sprintf("k%04d", i*100+j), Value: value}
		}
		m.mustTxn(ops...)
	}
	b, err := m.newBatch()
	if err != nil {
		t.Fatal(err)
	}
	defer b.close()
	tx := kv.Txn{Then: []kv.Op{{Kind: kv.OpDeleteRange, Range: kv.PrefixRange("k0")}}}
	for i := range 500 {
		tx.Then = append(tx.Then, del(fmt.Sprintf("k%04d", 500+i)))
	}
	if _, err := m.state.begin(b.view, &tx, &m.small.settings).run(&tx); err != nil {
		t.Fatal(err)
	}
	held := 0
	for _, s := range b.view.slots {
		held += len(s.cur.value)
	}
	if len(b.view.slots) != 1000 || held != 0 {
		t.Errorf("%d keys, %d bytes of old values held", len(b.view.slots), held)
	}
}

// Pins keep history, and a compaction reports the pins that limit it.
func TestPins(t *testing.T) {
	m := newMachine(t)
	for i := range 9 {
		m.mustTxn(put("k", fmt.Sprint(i)))
	}
	at := func(stamp uint64, cmd []byte) Result { return m.ApplyBatch([]Log{m.entry(stamp, cmd)})[0][0] }
	a := at(1000, EncodePin(4, time.Second)).Pin
	b := at(1000, EncodePin(6, time.Hour)).Pin
	// An idle cluster has no other entries that end pins.
	if ms, ok, err := m.NextExpiry(); err != nil || !ok || ms != 2000 {
		t.Fatalf("the next expiry is at %d %v %v, want that of the first pin", ms, ok, err)
	}
	if c := at(1000, EncodeCompact(8)).Compaction; c.To != 4 || !slices.Equal(c.HeldBy, []string{a.ID, b.ID}) {
		t.Fatalf("%+v", c)
	}
	if c := at(2001, EncodeCompact(8)).Compaction; c.To != 6 || !slices.Equal(c.HeldBy, []string{b.ID}) {
		t.Fatalf("after the first has ended: %+v", c)
	}
	if r := at(2001, EncodePin(5, time.Hour)); r.Err == nil || r.Err.Code != kv.CodeCompacted || r.Err.OldestRevision != 6 {
		t.Fatalf("a pin of what is gone: %+v", r)
	}
	if r := at(2000, EncodeUnpin(a.ID)); r.Err == nil || r.Err.Code != kv.CodeNotFound {
		t.Fatalf("%+v", r)
	}
	if r := at(2000, EncodeUnpin(b.ID)); r.Err != nil || len(m.Pins()) != 0 {
		t.Fatal(r.Err)
	}
	if c := at(2000, EncodeCompact(8)).Compaction; c.To != 8 || len(c.HeldBy) != 0 {
		t.Fatalf("%+v", c)
	}
	for i := range maxPins {
		if r := at(3000, EncodePin(9, kv.MaxPinTTL)); r.Err != nil {
			t.Fatalf("pin %d: %v", i, r.Err)
		}
	}
	// A temporary rejection is not stored, because the client repeats the request with the same key.
	once := func() Result { return at(3000, EncodeOnce(kv.Once{Key: "a"}, 3000, EncodePin(9, kv.MaxPinTTL))) }
	if r := once(); r.Err == nil || r.Err.Code != kv.CodeOverloaded {
		t.Fatalf("%+v", r)
	}
	at(3000, EncodeUnpin(m.Pins()[1].ID))
	if r := once(); r.Err != nil || r.Txn.Replayed {
		t.Fatalf("repeated when there was room: %+v", r)
	}
	if r := at(3000, EncodePin(99, time.Hour)); r.Err == nil || r.Err.Code != kv.CodeInvalidArgument {
		t.Fatalf("a pin of the future: %+v", r)
	}
	if r := at(3000, EncodeCompact(99)); r.Err == nil || r.Err.Code != kv.CodeInvalidArgument {
		t.Fatalf("the future was compacted: %+v", r)
	}
	pins := m.Pins()
	m.restart()
	if !slices.Equal(m.Pins(), pins) || len(m.small.pins) != maxPins || m.small.pins[0].Expires != 3000+uint64(kv.MaxPinTTL/time.Millisecond) {
		t.Errorf("%d pins after a restart", len(m.small.pins))
	}
}

// The cost of an append does not depend on the size of the value.
func TestAppendsSharePieces(t *testing.T) {
	m := newMachine(t)
	want := bytes.Repeat([]byte("0123456789"), 800_000)
	first := m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "log", Value: want}).Revision
	var last kv.Revision
	for i := range 64 {
		line := bytes.Repeat([]byte{byte(i)}, 1+i*40)
		want = append(want, line...)
		last = m.mustTxn(kv.Op{Kind: kv.OpAppend, Key: "log", Value: line}).Revision
	}
	if h := m.state.history; h > 64*2*pieceBytes {
		t.Errorf("64 small appends to 8 MB have left %d bytes of history", h)
	}
	m.restart()
	for _, c := range []struct {
		rev  kv.Revision
		want []byte
	}{{first, want[:8_000_000]}, {first + 1, want[:8_000_001]}, {last, want}} {
		if it, _, err := m.Get("log", c.rev); err != nil || !bytes.Equal(it.Value, c.want) {
			t.Errorf("revision %d: %d bytes, want %d (%v)", c.rev, len(it.Value), len(c.want), err)
		}
	}
}

func mustTxnCommand(t *testing.T, ops ...kv.Op) []byte {
	t.Helper()
	cmd, err := EncodeTxn(kv.Txn{Then: ops}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

// TestLostSmallStateIsNoticed truncates the write-ahead log before a change of the settings, which creates no revision.
// A snapshot covers the change, so Raft would not deliver it again.
func TestLostSmallStateIsNoticed(t *testing.T) {
	m := newMachine(t)
	m.mustTxn(put("k", "v"))
	longest := uint64(12345)
	m.apply(EncodeSettings(kv.SettingsChange{MaxKeyBytes: &longest}))
	m.snapshot()
	dir := filepath.Join(t.TempDir(), "copy")
	if err := crash.Copy(m.dir, dir); err != nil {
		t.Fatal(err)
	}
	cut := 0
	logs, _ := filepath.Glob(filepath.Join(dir, "gen-*", "db", "*.vlog"))
	for _, path := range logs {
		b, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		if at := bytes.Index(b, []byte("12345")); at >= 0 {
			cut++
			if err := os.Truncate(path, int64(at)); err != nil {
				t.Fatal(err)
			}
		}
	}
	if cut != 1 {
		t.Fatalf("the settings are in %d of the files %v", cut, logs)
	}
	store, err := snapshot.OpenStore(snapshot.StoreConfig{Dir: dir, Engine: engine.Config{MinFreeBytes: 1 << 20}})
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	if _, err := Open(Config{Store: store, Logger: slog.New(slog.DiscardHandler)}); !errors.Is(err, ErrLostData) {
		t.Errorf("opened with %v", err)
	}
}

// A delayed snapshot must not take back entries that this server has applied since, or that its log has acknowledged.
// It may replace a log that ends before it or at it, or that conflicts with it.
func TestLateInstallTakesNothingBack(t *testing.T) {
	leader := newMachine(t)
	for range 20 {
		leader.mustTxn(put("k", "v"))
	}
	leader.snapshot()
	end := leader.index
	for name, c := range map[string]struct {
		applied int
		log     raftLog
		refused bool
	}{
		"empty log":             {},
		"applied to its end":    {applied: 20, log: raftLog{1, end, 1}},
		"applied more":          {applied: 21, refused: true},
		"log ends before it":    {log: raftLog{1, end - 1, 1}},
		"log continues it":      {log: raftLog{1, end + 1, 1}, refused: true},
		"log begins behind it":  {log: raftLog{end + 1, end + 1, 1}, refused: true},
		"log conflicts with it": {log: raftLog{1, end + 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.raftLog = c.log
			for range c.applied {
				m.mustTxn(put("k", "v"))
			}
			before := m.Info()
			err := m.receive(leader)
			if refused := errors.Is(err, kv.ErrConflict); refused != c.refused || !refused && err != nil {
				t.Errorf("installed with %v", err)
			}
			if after := m.Info(); after.Applied < before.Applied || after.Revision < before.Revision {
				t.Errorf("went back from entry %d to %d", before.Applied, after.Applied)
			}
		})
	}
}

// raftLog is a log from first to last in which all entries have one term.
type raftLog struct{ first, last, term uint64 }

func (l raftLog) Bounds() (first, last uint64) { return l.first, l.last }
func (l raftLog) Term(uint64) (uint64, error)  { return l.term, nil }
