package fsm

import (
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/internal/testing/long"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
)

// rotting is a machine whose records a test changes behind its back. The changed records have valid checksums, as after a
// compaction that has read a corrupt block.
type rotting struct {
	*machine
	base  kv.Revision // a full backup was taken at this revision
	stale []byte      // the first record of the key "changed"
	fatal chan error
}

func newRotting(t *testing.T) *rotting {
	t.Helper()
	m := &rotting{machine: newMachine(t), fatal: make(chan error, 2)}
	m.must(m.store.Close())
	var err error
	fatal := func(err error) { m.fatal <- err }
	m.store, err = snapshot.OpenStore(snapshot.StoreConfig{Dir: m.dir, Engine: engine.Config{MinFreeBytes: 1 << 20}, OnFatal: fatal})
	m.must(err)
	m.FSM, err = Open(Config{Store: m.store, Origin: m.origin, Logger: slog.New(slog.DiscardHandler), OnFatal: fatal})
	m.must(err)
	m.redeliver()

	m.base = m.mustTxn(put("old", "1"), put("changed", "1"), put("deleted", "1")).Revision
	m.stale = m.stored(mvcc.DataSet(0).CurrentKey("changed"))
	m.must(m.backUp(0, 0))
	_, _, err = m.Label() // stores the digest, which an older version does not do again before it sends a snapshot
	m.must(err)
	m.mustTxn(put("changed", "2"), del("deleted"))
	m.mustTxn(put("big", strings.Repeat("v", 2*mvcc.InlineBytes)))
	m.mustTxn(kv.Op{Kind: kv.OpPut, Key: "lease", TTL: time.Hour})
	return m
}

func (m *rotting) must(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

func (m *rotting) stored(key []byte) []byte {
	m.t.Helper()
	im, err := m.read()
	m.must(err)
	defer im.Close()
	v, found, err := im.Reader.Get(key)
	if err != nil || !found {
		m.t.Fatalf("%q: found %v, %v", key, found, err)
	}
	return v
}

// rot replaces a stored value; nil deletes it.
func (m *rotting) rot(key, value []byte) {
	m.t.Helper()
	w, err := m.store.Engine().Begin()
	m.must(err)
	if value == nil {
		w.Delete(key)
	} else {
		w.Set(key, value)
	}
	m.must(w.Commit(m.state.Encode()))
}

func (m *rotting) firstPiece(key string) mvcc.PieceName {
	m.t.Helper()
	rec, err := mvcc.DecodeRecord(m.stored(mvcc.DataSet(0).CurrentKey(key)))
	m.must(err)
	return rec.Runs[0].Piece(0)
}

// flip changes the last bit of a stored value.
func (m *rotting) flip(key []byte) {
	v := m.stored(key)
	v[len(v)-1] ^= 1
	m.rot(key, v)
}

func (m *rotting) backUp(since, rev kv.Revision) error {
	b, err := m.Backup(backupAt(since, rev), "n1")
	if err != nil {
		return err
	}
	defer b.Close()
	for b.Next() {
	}
	return b.Err()
}

// send reads the snapshot as raft does for a follower.
func (m *rotting) send() error {
	l, eng, err := m.Label()
	m.must(err)
	m.must(commitLabel(m.store, l, eng))
	_, rc, err := openSnapshot(m.store)
	if err != nil {
		return err
	}
	defer rc.Close()
	_, err = io.Copy(io.Discard, rc)
	return err
}

// sendUnchecked sends the content to another machine without a check, as older versions do.
func (m *rotting) sendUnchecked(to *machine) error {
	r, err := m.store.Engine().Read()
	m.must(err)
	defer r.Close()
	l := snapshot.Label{Index: m.index, Term: 1, Configuration: testConfiguration(), ConfigurationIndex: 1, Applied: m.index, State: m.staging.Encode()}
	sink, err := labelSink(to.store, l)
	m.must(err)
	_, err = snapshot.WriteStream(sink, snapshot.Header{Label: l}, r)
	m.must(err)
	if err := sink.Close(); err != nil {
		return err
	}
	return restoreSink(to, sink.ID())
}

func TestCorruptionDoesNotSpread(t *testing.T) {
	t.Parallel()
	const set mvcc.DataSet = 0
	for _, c := range []struct {
		name   string
		rot    func(*rotting)
		failed string // the readers that must notice it
	}{
		{"nothing", func(*rotting) {}, ""},
		{"an old key is lost", func(m *rotting) { m.rot(set.CurrentKey("old"), nil) }, "full past send receive"},
		{"an old value is wrong", func(m *rotting) { m.flip(set.CurrentKey("old")) }, "full past send receive"},
		{"a new key is lost", func(m *rotting) { m.rot(set.CurrentKey("big"), nil) }, "receive full incremental send"},
		{"a new value is wrong", func(m *rotting) { m.flip(set.CurrentKey("changed")) }, "send full incremental"},
		{"a stale record shows", func(m *rotting) { m.rot(set.CurrentKey("changed"), m.stale) }, "full incremental send receive"},
		{"a deleted key is back", func(m *rotting) { m.rot(set.CurrentKey("deleted"), m.stale) }, "full incremental send receive"},
		{"a piece is wrong", func(m *rotting) { m.flip(set.PieceKey(m.firstPiece("big"))) }, "full incremental send receive"},
		{"history is lost", func(m *rotting) { m.rot(set.HistoryKey("deleted", m.base), nil) }, "past incremental send receive"},
		{"the first changes are lost", func(m *rotting) { m.rot(set.BlockKey(m.base+1, 0), nil) }, "incremental send receive"},
		{"the last changes are lost", func(m *rotting) { m.rot(set.BlockKey(m.base+3, 0), nil) }, "incremental send receive"},
	} {
		first, _, _ := strings.Cut(c.failed, " ")
		for name, read := range map[string]func(*rotting) error{
			"full":        func(m *rotting) error { return m.backUp(0, 0) },
			"past":        func(m *rotting) error { return m.backUp(0, m.base) },
			"incremental": func(m *rotting) error { return m.backUp(m.base, 0) },
			"send":        (*rotting).send,
			"receive":     func(m *rotting) error { return m.sendUnchecked(newMachine(m.t)) },
		} {
			// The quick tests try one reader for each kind of corruption.
			if c.failed != "" && !strings.Contains(long.Size(first, c.failed), name) {
				continue
			}
			t.Run(c.name+"/"+name, func(t *testing.T) {
				m := newRotting(t)
				c.rot(m)
				err := read(m)
				if c.failed == "" {
					m.must(err)
					return
				}
				if !errors.Is(err, kv.ErrCorruption) {
					t.Fatalf("the result is %v, want corruption", err)
				}
				if stops := len(m.fatal) > 0; stops != (name != "receive") {
					t.Errorf("the node with the corrupt data stops: %v", stops)
				}
			})
		}
	}
}

// A start rebuilds the digest from the records of the last changes. The check that follows a failed backup must not
// accept a stale record because of that, or the node would keep it.
func TestScrubFindsAStaleRecordAfterARestart(t *testing.T) {
	t.Parallel()
	m := newRotting(t)
	m.rot(mvcc.DataSet(0).CurrentKey("changed"), m.stale)
	m.restart()
	if err := m.Scrub(t.Context()); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the result is %v, want corruption", err)
	}
}
