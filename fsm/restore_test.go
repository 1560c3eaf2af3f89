package fsm

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// restore replaces the data by the items. It applies all commands as one entry.
func (m *machine) restore(id uint64, items ...kv.Item) kv.Restored {
	m.t.Helper()
	l := NewRestoreLoad(id, 0, 0)
	for i := range items {
		if err := l.Add(&kv.BackupEntry{Item: items[i]}); err != nil {
			m.t.Fatal(err)
		}
	}
	res := m.apply(EncodeRestoreBegin(id, 0), l.Command(), encodeSwitch(id, 1, 0, [32]byte{byte(id)}))
	for _, r := range res {
		if r.Err != nil {
			m.t.Fatal(r.Err)
		}
	}
	return res[2].Restored
}

func next(t *testing.T, w *Watcher) kv.WatchBatch {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	b, err := w.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func watchFrom(t *testing.T, m *machine, from kv.Revision) *Watcher {
	t.Helper()
	w, err := m.Watch(kv.Watch{From: from})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Close)
	return w
}

// A restore ends every watch, whether it was idle or behind. A watch from the revision of the restore begins with it.
func TestRestoreIsReportedToWatchers(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	m.mustTxn(put("a", "1"))
	m.mustTxn(put("a", "2"))
	idle, behind := watchFrom(t, m, 0), watchFrom(t, m, 2)
	res := m.restore(9, kv.Item{Key: "b", Value: []byte("restored"), Version: 3})
	if res.Revision != 4 || res.Keys != 1 {
		t.Fatalf("%+v", res)
	}
	m.mustTxn(put("c", "new"))
	for _, w := range []*Watcher{idle, behind, watchFrom(t, m, 4)} {
		if b := next(t, w); !b.Restored || b.Revision != 4 || len(b.Events) != 0 {
			t.Errorf("%+v, want the restore", b)
		}
		if b := next(t, w); b.Restored || len(b.Events) != 1 || b.Events[0].Item.Key != "c" || b.Events[0].Revision != 5 {
			t.Errorf("%+v, want the change after the restore", b)
		}
	}
	if b := next(t, watchFrom(t, m, 5)); b.Restored || len(b.Events) != 1 {
		t.Errorf("%+v, want the change after the restore", b)
	}
	if _, err := m.Watch(kv.Watch{From: 3}); !errors.Is(err, kv.ErrCompacted) || kv.AsError(err).RestoredAt != 4 {
		t.Errorf("a watch from before the restore: %v", err)
	}
	if _, _, err := m.Get("a", 3); !errors.Is(err, kv.ErrCompacted) || kv.AsError(err).RestoredAt != 4 {
		t.Errorf("a read from before the restore: %v", err)
	}
}

// A cluster that replaces a lost one begins with its last backup. Clients may have seen later changes of the lost cluster.
// No new change may have the revision of one of those, and no history may seem to continue there.
func TestRestoreSkipsLostRevisions(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	const saved, lost = 40, 1_000_000
	m.apply(EncodeRestoreBegin(1, 0))
	res := m.apply(encodeSwitch(1, 0, saved, [32]byte{}))[0].Restored
	if res.Revision < saved+lost {
		t.Errorf("revision %d is one that the lost cluster may have used", res.Revision)
	}
	for range 5 {
		m.mustTxn(put("k", "v"))
	}
	if _, err := m.Watch(kv.Watch{From: saved + 3}); !errors.Is(err, kv.ErrCompacted) || kv.AsError(err).RestoredAt != res.Revision {
		t.Errorf("a watch that has seen a lost change continues: %v", err)
	}
	// The data of a running cluster is newer than its backups.
	m.apply(EncodeRestoreBegin(2, 0))
	if next := m.apply(encodeSwitch(2, 0, saved, [32]byte{}))[0].Restored; next.Revision != res.Revision+6 {
		t.Errorf("revision %d after %d", next.Revision, res.Revision+5)
	}
}

// A watcher that has read everything before a restore must not look for changes at the revision of the restore. There are
// none, which would count as corruption and stop the node.
func TestWatcherPassesOverTheRestore(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	w := watchFrom(t, m, 0)
	m.mustTxn(put("a", "1"))
	next(t, w)
	res := m.restore(9)
	if b := next(t, w); !b.Restored || b.Revision != res.Revision {
		t.Errorf("the watcher continues with %+v; want the restore at %d", b, res.Revision)
	}
	rev := m.mustTxn(put("a", "2")).Revision
	if b := next(t, w); len(b.Events) != 1 || b.Revision != rev {
		t.Errorf("after the restore: %+v, want revision %d", b, rev)
	}
}

// The data set that a restore has replaced, and one whose restore was abandoned, leave nothing behind.
func TestReplacedDataIsRemoved(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	big := strings.Repeat("x", 3*mvcc.PieceBytes)
	for i := range 20 {
		m.mustTxn(put(string(rune('a'+i)), big), kv.Op{Kind: kv.OpPut, Key: "ttl", Value: []byte("v"), TTL: time.Hour})
	}
	m.restore(9, kv.Item{Key: "kept", Value: []byte(big), Version: 1, ExpiresAt: codec.TimeOf(1 << 40)})
	l := NewRestoreLoad(10, 0, 0)
	if err := l.Add(&kv.BackupEntry{Item: kv.Item{Key: "abandoned", Value: []byte(big), Version: 1}}); err != nil {
		t.Fatal(err)
	}
	m.apply(EncodeRestoreBegin(10, 0), l.Command())
	m.ApplyBatch([]Log{m.entry(restoreIdle+1, EncodeExpire(1))})
	if ms, ok, err := m.NextExpiry(); err != nil || !ok || ms != 1<<40 {
		t.Errorf("next expiry %d, %v, %v; want that of the key", ms, ok, err)
	}
	if !m.trimming {
		t.Error("the engine may merge its tables before the data sets are removed, which frees nothing")
	}
	if _, err := m.Trim(context.Background()); err != nil {
		t.Fatal(err)
	}
	if m.trimming {
		t.Error("the engine does not learn how much data is left")
	}
	im, err := m.read()
	if err != nil {
		t.Fatal(err)
	}
	defer im.Close()
	it := im.Reader.Scan(engine.ScanOptions{KeysOnly: true})
	defer it.Close()
	n := 0
	for it.Next() {
		if k := it.Key(); k[0] != mvcc.SpaceMetadata {
			if set, _ := mvcc.SplitKey(k); set != im.State.Set {
				t.Errorf("left: %q", k)
			}
			n++
		}
	}
	if n != 6 { // a record, three pieces, an expiry and the counter of all keys
		t.Errorf("%d keys", n)
	}
	m.checkDigest()
	m.checkSpace()
}

// A trim keeps the data of a restore in progress, whatever the numbers of the data sets are.
func TestTrimKeepsARestoreInProgress(t *testing.T) {
	t.Parallel()
	for _, sets := range []mvcc.DataSet{1, 126, 127, 254, 255, 382, 16_382} {
		m := newMachine(t)
		m.state.Sets = sets
		m.restore(9, kv.Item{Key: "old", Version: 1})
		l := NewRestoreLoad(10, 0, 0)
		if err := l.Add(&kv.BackupEntry{Item: kv.Item{Key: "new", Version: 1}}); err != nil {
			t.Fatal(err)
		}
		m.apply(EncodeRestoreBegin(10, 0), l.Command())
		if _, err := m.Trim(context.Background()); err != nil {
			t.Fatal(err)
		}
		if _, _, err := m.Get("old", 0); err != nil {
			t.Errorf("data set %d: %v", m.state.Set, err)
		}
		m.apply(encodeSwitch(10, 1, 0, [32]byte{}))
		if _, _, err := m.Get("new", 0); err != nil {
			t.Errorf("data set %d: %v", m.state.Set, err)
		}
	}
}

// A node that lost the response to the last command of its restore learns the result, although another restore followed.
func TestResultOfAnEarlierRestore(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	first := m.restore(1, kv.Item{Key: "a", Version: 1})
	for id := range uint64(maxRestored - 1) {
		m.restore(id+2, kv.Item{Key: "b", Version: 1})
	}
	m.restart()
	for _, cmd := range [][]byte{encodeSwitch(1, 1, 0, [32]byte{1}), EncodeRestoreAbort(1)} {
		if res := m.apply(cmd)[0]; res.Err != nil || res.Restored != first {
			t.Errorf("%+v, want %+v", res, first)
		}
	}
	m.restore(100)
	if n := len(m.metadata.restored); n != maxRestored {
		t.Errorf("%d restores are remembered", n)
	}
}

// A backup can name any revision. The store that it fills must be able to count on, and its own backups must be readable.
func TestRestoreOfAbsurdNumbers(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	l := NewRestoreLoad(1, 0, 0)
	if err := l.Add(&kv.BackupEntry{Item: kv.Item{Key: "k", Value: []byte("v"), Version: math.MaxUint64}}); err != nil {
		t.Fatal(err)
	}
	for _, r := range m.apply(EncodeRestoreBegin(1, 0), l.Command(), encodeSwitch(1, 1, math.MaxUint64, [32]byte{1})) {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	m.mustTxn(put("k", "w"))
	b, err := m.Backup(kv.BackupQuery{}, "n")
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	if h := b.Header(); h.Revision != kv.MaxRestoredCount+lostRevisions+1 || !b.Next() || b.Entry().Item.Version != kv.MaxRestoredCount+1 {
		t.Errorf("%+v, %+v", h, b.Entry())
	}
}
