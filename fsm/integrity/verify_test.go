package integrity_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/backupstream"
	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testfsm"
)

var put, del = testfsm.Put, testfsm.Delete

// rotting is a machine whose records a test changes behind its back. The changed records have valid checksums, as after a
// compaction that has read a corrupt block.
type rotting struct {
	*testfsm.Machine
	base  kv.Revision // a full backup was taken at this revision
	stale []byte      // the first record of the key "changed"
	fatal chan error
}

func newRotting(t *testing.T) *rotting {
	t.Helper()
	m := &rotting{Machine: testfsm.New(t), fatal: make(chan error, 2)}
	m.OnFatal = func(err error) { m.fatal <- err }

	m.base = m.Write(put("old", "1"), put("changed", "1"), put("deleted", "1")).Revision
	m.stale = m.stored(mvcc.DataSet(0).CurrentKey("changed"))
	m.must(m.backUp(0, 0))
	_, _, err := m.Label() // stores the digest, which an older version does not do again before it sends a snapshot
	m.must(err)
	m.Write(put("changed", "2"), del("deleted"))
	m.Write(put("big", strings.Repeat("v", 2*mvcc.InlineBytes)))
	m.Write(kv.Op{Kind: kv.OpPut, Key: "lease", TTL: time.Hour})
	return m
}

func (m *rotting) must(err error) {
	m.T.Helper()
	if err != nil {
		m.T.Fatal(err)
	}
}

func (m *rotting) stored(key []byte) []byte {
	m.T.Helper()
	im := m.Image()
	defer im.Close()
	v, found, err := im.Reader.Get(key)
	if err != nil || !found {
		m.T.Fatalf("%q: found %v, %v", key, found, err)
	}
	return v
}

// rot replaces a stored value; nil deletes it.
func (m *rotting) rot(key, value []byte) {
	m.T.Helper()
	w, err := m.Store.Engine().Begin()
	m.must(err)
	if value == nil {
		w.Delete(key)
	} else {
		w.Set(key, value)
	}
	m.must(w.Commit(m.Store.Engine().State()))
}

func (m *rotting) firstPiece(key string) mvcc.PieceName {
	m.T.Helper()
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
	b, err := m.Backups().Open(backupstream.Options{Since: since, Revision: rev})
	if err != nil {
		return err
	}
	defer b.Close()
	for b.Next() {
	}
	return b.Err()
}

// send opens the snapshot as raft does after a follower has failed to install it.
func (m *rotting) send() error {
	m.Snapshot()
	list, err := m.Store.Raft().List()
	m.must(err)
	_, stream, err := m.Store.Raft().Open(list[0].ID)
	m.must(err) // the first attempt verifies nothing
	stream.(interface{ NotInstalled() }).NotInstalled()
	m.must(stream.Close())
	return m.Send(io.Discard)
}

// sendUnchecked sends the content to another machine, with the digest that was stored last.
func (m *rotting) sendUnchecked(to *testfsm.Machine) error {
	r, err := m.Store.Engine().Read()
	m.must(err)
	defer r.Close()
	l := snapshot.Label{
		Index: m.Index, Term: 1, Configuration: testfsm.Configuration(), ConfigurationIndex: 1,
		Applied: m.Index, State: new(command.Staging).Encode(),
	}
	return to.Receive(l, func(w io.Writer) error {
		_, err := snapshot.WriteStream(w, snapshot.Header{Label: l}, r)
		m.must(err)
		return nil
	})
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
			"receive":     func(m *rotting) error { return m.sendUnchecked(testfsm.New(m.T)) },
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

// A flipped bit in the version or the flags of a record must not pass for the format of a newer version.
func TestNoBitOfARecordFlipsUnnoticed(t *testing.T) {
	t.Parallel()
	m := newRotting(t)
	m.Snapshot() // stores the digest, as every sender does
	for _, name := range []string{"old", "big"} {
		key := mvcc.DataSet(0).CurrentKey(name)
		intact := m.stored(key)
		for bit := range 8 * len(intact) {
			flipped := slices.Clone(intact)
			flipped[bit/8] ^= 1 << (bit % 8)
			m.rot(key, flipped)
			im := m.Image()
			err := m.VerifyContent(t.Context(), im.Reader)
			im.Close()
			if !errors.Is(err, kv.ErrCorruption) || errors.Is(err, kv.ErrUnknownVersion) {
				t.Errorf("bit %d of the record of %q: %v, want corruption", bit, name, err)
			}
		}
		m.rot(key, intact)
	}
}

// The values are not verified in the order of their keys. None may be left out, also not one that was appended to.
func TestEveryPieceIsVerified(t *testing.T) {
	t.Parallel()
	m := newRotting(t)
	value := strings.Repeat("v", mvcc.InlineBytes+1)
	m.Write(put("z", value), put("a", value), put("long", strings.Repeat("v", mvcc.PieceBytes+1)))
	m.Write(put("m", value), kv.Op{Kind: kv.OpAppend, Key: "long", Value: []byte(value)})
	verify := func() error {
		im := m.Image()
		defer im.Close()
		return m.VerifyContent(t.Context(), im.Reader)
	}
	for _, key := range []string{"a", "long", "m", "z"} {
		rec, err := mvcc.DecodeRecord(m.stored(mvcc.DataSet(0).CurrentKey(key)))
		m.must(err)
		for piece := range mvcc.PiecesIn(rec.Runs) {
			m.flip(mvcc.DataSet(0).PieceKey(piece))
			if err := verify(); !errors.Is(err, kv.ErrCorruption) {
				t.Errorf("piece %v of %q: %v, want corruption", piece, key, err)
			}
			m.flip(mvcc.DataSet(0).PieceKey(piece))
		}
	}
	m.must(verify())
}

// A start rebuilds the digest from the records of the last changes. The check that follows a failed backup must not
// accept a stale record because of that, or the node would keep it.
func TestScrubFindsAStaleRecordAfterARestart(t *testing.T) {
	t.Parallel()
	m := newRotting(t)
	m.rot(mvcc.DataSet(0).CurrentKey("changed"), m.stale)
	m.Restart()
	if err := m.Scrub(t.Context()); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("the result is %v, want corruption", err)
	}
}

func TestScrubAndSnapshotFindCorruptLeases(t *testing.T) {
	t.Parallel()
	set := mvcc.DataSet(0)
	for name, c := range map[string]struct{ key, value []byte }{
		"lost lease":       {set.LeaseKey(7), nil},
		"lost empty lease": {set.LeaseKey(8), nil},
		"unreadable lease": {set.LeaseKey(7), []byte{mvcc.LeaseVersion}},
		"lost index entry": {set.AttachedKey(7, "a"), nil},
		"stale entry":      {set.AttachedKey(8, "old"), []byte{}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newRotting(t)
			m.Apply(testfsm.Grant(7, time.Hour), testfsm.Grant(8, time.Hour))
			m.Write(testfsm.Attach("a", 7))
			m.must(m.Scrub(t.Context()))
			m.rot(c.key, c.value)
			for _, err := range []error{m.Scrub(t.Context()), m.sendUnchecked(testfsm.New(t))} {
				if !errors.Is(err, kv.ErrCorruption) {
					t.Errorf("%v, want corruption", err)
				}
			}
		})
	}
}

// A backup sends nothing while it compares its entries with the digest. If that took a lookup for each later change, the
// client would give up on the backup of an old pin.
func TestBackupOfThePastLooksUpEachKeyOnce(t *testing.T) {
	t.Parallel()
	const keys, rounds = 10, 50
	m := newRotting(t)
	var past kv.Revision
	for round := range rounds {
		// The keys "lock" and "old" exist in every other round; only "old" exists at the revision of the backup.
		ops := []kv.Op{put("lock", ""), del("old")}
		if round%2 == 0 {
			ops = []kv.Op{del("lock"), put("old", "")}
		}
		for i := range keys {
			ops = append(ops, put(fmt.Sprint("key", i), fmt.Sprint(round)))
		}
		if rev := m.Write(ops...).Revision; round == 0 {
			past = rev
		}
	}
	m.Write(del("key0"), put("key0", "again"), put("old", "again"))

	before := m.Store.Engine().Stats().Reads
	m.must(m.backUp(0, past))
	if reads := m.Store.Engine().Stats().Reads - before; reads > 5*keys {
		t.Errorf("%d lookups for %d keys that changed %d times each", reads, keys, rounds)
	}
}
