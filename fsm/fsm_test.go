package fsm

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/crash"
	"github.com/settkv/sett/test/long"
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
	// batch, step and group replace batchBytes, stepBytes and groupCommands, if not 0.
	batch, step, group int
	// origin identifies the process that runs the machine.
	origin uint64
	// closeGrace is how long the store waits for readers, if not 0. It applies from the next restart.
	closeGrace time.Duration
	cacheBytes int64
	configure  func(*engine.Config) // may be nil; it applies from the next restart
}

// setHook sets one of the unexported fields that the engine has for tests.
func setHook(c *engine.Config, name string, hook any) {
	field := reflect.ValueOf(c).Elem().FieldByName(name)
	reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(hook))
}

// View is ViewContext without a deadline.
func (rd *Reader) View(tx kv.Txn, rev kv.Revision, admit request.Admit) (kv.TxnResult, error) {
	return rd.ViewContext(context.Background(), tx, rev, admit)
}

// Get reads a key without a limit on memory.
func (m *machine) Get(key string, rev kv.Revision) (kv.Item, kv.Revision, error) {
	return m.FSM.Get(key, rev, nil)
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

func (m *machine) open() { m.openWith(nil) }

// openWith lets Open read log.
func (m *machine) openWith(log RaftLog) {
	m.t.Helper()
	rots := new(atomic.Bool)
	m.rots = rots
	cfg := engine.Config{MinFreeBytes: 1 << 20, CloseGrace: m.closeGrace, BlockCacheBytes: m.cacheBytes}
	if m.configure != nil {
		m.configure(&cfg)
	}
	var err error
	m.store, err = snapshot.OpenStore(snapshot.StoreConfig{
		Dir: m.dir, Engine: cfg, Logger: slog.New(slog.DiscardHandler),
		OnFatal: func(err error) {
			if !rots.Load() || !errors.Is(err, engine.ErrCorrupt) {
				panic(fmt.Sprintf("fatal: %v", err))
			}
		},
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.FSM, err = Open(Config{
		Store: m.store, Log: log, OnlyLog: true, Origin: m.origin, Logger: slog.New(slog.DiscardHandler),
		OnFatal: func(err error) { panic(fmt.Sprintf("fatal: %v", err)) },
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.cfg.Log = nil
	m.resize()
}

func (m *machine) resize() {
	m.batchBytes, m.stepBytes, m.groupCommands = cmp.Or(m.batch, m.batchBytes), cmp.Or(m.step, m.stepBytes), cmp.Or(m.group, m.groupCommands)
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
	l := Log{Index: m.index, Term: 1, Data: command.EncodeBatch(stamp, testOrigin, cmds)}
	m.log = append(m.log, l)
	return l
}

func (m *machine) apply(cmds ...[]byte) []Result {
	return m.ApplyBatch([]Log{m.entry(0, cmds...)})[0]
}

func (m *machine) txn(t kv.Txn) (kv.TxnResult, error) {
	m.t.Helper()
	cmd, err := encodeTxn(t, 0)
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

func TestBigCommandInChunks(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	value := bytes.Repeat([]byte("x"), 3<<20)
	cmd, err := encodeTxn(kv.Txn{Then: []kv.Op{{Kind: kv.OpPut, Key: "big", Value: value}}}, 0)
	if err != nil {
		t.Fatal(err)
	}
	chunks := func(id uint64, term uint64, upTo int) (last []Result) {
		parts := slices.Collect(slices.Chunk(cmd, 200<<10))
		for i, p := range parts[:upTo] {
			m.index++
			l := Log{Index: m.index, Term: term, Data: command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: id, ChunkSeq: uint64(i), ChunkLast: i == len(parts)-1, Chunk: p})}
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
	l := Log{Index: m.index, Term: 1, Data: command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: 1, ChunkSeq: uint64(n - 1), ChunkLast: true, Chunk: cmd[(n-1)*(200<<10):]})}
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
	l = Log{Index: m.index, Term: 2, Data: command.EncodeBatch(0, testOrigin, [][]byte{EncodeLead(time.Time{})})}
	m.log = append(m.log, l)
	m.ApplyBatch([]Log{l})
	if left := m.staging.String(); !strings.HasPrefix(left, "0, 0 bytes") {
		t.Fatalf("commands are left staged: %s", left)
	}
	m.index++
	l = Log{Index: m.index, Term: 2, Data: command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: 2, ChunkSeq: uint64(n - 1), ChunkLast: true})}
	m.log = append(m.log, l)
	if r := m.ApplyBatch([]Log{l})[0]; len(r) != 1 || r[0].Err == nil || r[0].Err.Outcome != kv.OutcomeNotApplied {
		t.Fatalf("a committing chunk without the others: %+v", r)
	}
	m.checkDigest()
}

// TestLabelLetsGoOfChunks takes a snapshot in the middle of a big transaction. The chunks must not stay in memory after
// the transaction.
func TestLabelLetsGoOfChunks(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.index++
	part := command.EncodeChunk(command.Entry{Origin: testOrigin, ChunkID: 1, Chunk: make([]byte, 1<<20)})
	m.ApplyBatch([]Log{{Index: m.index, Term: 1, Data: part}})
	m.snapshot()
	for _, when := range []string{"taken", "read"} {
		if l, _ := m.store.Label(); len(l.State) > 0 {
			t.Errorf("the label holds %d bytes of unfinished transactions after it was %s", len(l.State), when)
		}
		m.restart()
	}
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
		return err
	}
	return restoreSink(m, sink.ID())
}

// install streams the machine's state into another machine and replaces that one's state.
func (m *machine) install(t *testing.T) {
	t.Helper()
	m.snapshot()
	next := &machine{t: t, dir: filepath.Join(t.TempDir(), "state"), index: m.index, log: m.log, batch: m.batch, step: m.step, group: m.group, origin: m.origin}
	next.configure = m.configure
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

// Invariant (pure apply): nodes receive the same entries in different bundles, and must reach the same state.
func TestDeliveryDoesNotMatter(t *testing.T) {
	long.Test(t)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 3))
	var cmds [][]byte
	add := func(ops ...kv.Op) {
		cmd, err := encodeTxn(kv.Txn{Then: ops}, 0)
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

func mustTxnCommand(t *testing.T, ops ...kv.Op) []byte {
	t.Helper()
	cmd, err := encodeTxn(kv.Txn{Then: ops}, 0)
	if err != nil {
		t.Fatal(err)
	}
	return cmd
}

// TestLostMetadataIsDetected truncates the write-ahead log before a change of the settings, which creates no revision.
// A snapshot covers the change, so Raft would not deliver it again.
func TestLostMetadataIsDetected(t *testing.T) {
	t.Parallel()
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
	t.Parallel()
	leader := newMachine(t)
	for range 20 {
		leader.mustTxn(put("k", "v"))
	}
	leader.snapshot()
	end := leader.index
	for name, c := range map[string]struct {
		applied  int
		log      raftLog
		rejected bool
	}{
		"empty log":             {},
		"applied to its end":    {applied: 20, log: raftLog{1, end, 1}},
		"applied more":          {applied: 21, rejected: true},
		"log ends before it":    {log: raftLog{1, end - 1, 1}},
		"log continues it":      {log: raftLog{1, end + 1, 1}, rejected: true},
		"log begins behind it":  {log: raftLog{end + 1, end + 1, 1}, rejected: true},
		"log conflicts with it": {log: raftLog{1, end + 1, 2}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMachine(t)
			m.cfg.Log = c.log
			for range c.applied {
				m.mustTxn(put("k", "v"))
			}
			before := m.Info()
			err := m.receive(leader)
			if rejected := errors.Is(err, kv.ErrConflict); rejected != c.rejected || !rejected && err != nil {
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

// encodeSwitch encodes the last command of a restore that has seq loads.
func encodeSwitch(id, seq uint64, rev kv.Revision, sum [32]byte) []byte {
	return command.Restore{Step: command.RestoreSwitch, ID: id, Seq: seq, Rev: rev, SHA256: sum}.Encode()
}

// encodeExact is like encodeSwitch, but the cluster continues at revision rev.
func encodeExact(id, seq uint64, rev kv.Revision, sum [32]byte) []byte {
	return command.Restore{Step: command.RestoreExact, ID: id, Seq: seq, Rev: rev, SHA256: sum}.Encode()
}

// encodeTxn encodes the command of a transaction without an author.
func encodeTxn(t kv.Txn, receivedAt uint64) ([]byte, error) {
	return command.EncodeTxn(t, receivedAt, request.Author{})
}
