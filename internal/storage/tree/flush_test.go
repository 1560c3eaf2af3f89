package tree

import (
	"bytes"
	"errors"
	"math"
	"math/rand/v2"
	"os"
	"slices"
	"testing"

	badger "github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/long"
)

// openManaged opens a new database in which tests set the timestamps. It has no compactors, and is never closed after a failure.
func openManaged(t *testing.T, opt badger.Options) (db *badger.DB, tree *Tree, failed chan error) {
	t.Helper()
	tree, failed = new(Tree), make(chan error, 1)
	db, err := badger.OpenManaged(tree.Options(opt.WithNumCompactors(0).WithSyncWrites(false), func(err error) { failed <- err }))
	if err != nil {
		t.Fatal(err)
	}
	tree.Attach(db)
	return db, tree, failed
}

// commitAt sets key k, or deletes it if v is nil.
func commitAt(t *testing.T, tree *Tree, ts uint64, k, v []byte) {
	t.Helper()
	if err := tree.Write([]Change{{Key: k, Value: v}}, ts); err != nil {
		t.Fatal(err)
	}
}

func awaitFlushes(t *testing.T, tree *Tree) {
	t.Helper()
	in := tree.open.Load()
	badgertest.Eventually(t, "the memtables are written", func() bool {
		memtables := in.db.Memtables(nil)
		for _, m := range memtables {
			m.DecrRef()
		}
		return len(memtables) == 1
	})
}

// TestCompactionsKeepWhatReadersSee writes random versions, compacts and moves random levels, and reads at each timestamp that a
// reader may have. In the end only the newest values take space.
func TestCompactionsKeepWhatReadersSee(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Log("seed", seed)
	const keys = 200
	rnd := rand.New(rand.NewPCG(seed, 0))
	db, tree, _ := openManaged(t, badgertest.Options(t.TempDir()).WithMaxTableSize(16<<10).WithValueThreshold(1<<10).WithBlockSize(1<<10).WithNumMemtables(20))
	defer db.Close()
	states := [][keys][]byte{{}} // at each timestamp
	for oldest := 0; len(states) < 2000; {
		first, width := rnd.IntN(keys), 1+rnd.IntN(keys)
		for range 50 {
			state, k := states[len(states)-1], (first+rnd.IntN(width))%keys
			if state[k] = badgertest.Value(len(states)); rnd.IntN(3) == 0 {
				state[k] = nil
			}
			commitAt(t, tree, uint64(len(states)), badgertest.Key(k), state[k])
			states = append(states, state)
		}
		oldest += rnd.IntN(len(states) - oldest)
		db.SetDiscardTs(uint64(oldest))
		for range 6 {
			level := rnd.IntN(4)
			if err := tree.compact(job{level: level, newest: math.MaxUint64, mayMove: level == 2}, new(table.Builder)); err != nil {
				t.Fatal(err)
			}
		}
		for _, ts := range []int{oldest, oldest + rnd.IntN(len(states)-oldest), len(states) - 1} {
			for k, want := range states[ts] {
				if got, _, _, err := tree.Get(badgertest.Key(k), uint64(ts)); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("key %d at %d, with readers from %d on: %d bytes, want %d (%v)", k, ts, oldest, len(got), len(want), err)
				}
			}
		}
	}

	db.SetDiscardTs(math.MaxUint64)
	tree.Flush()
	commitAt(t, tree, uint64(len(states)), badgertest.Key(keys), nil) // stays in the next memtable
	awaitFlushes(t, tree)
	for level := range 5 {
		for tree.open.Load().levels[level].Count() > 0 {
			if err := compactOnce(tree, level); err != nil {
				t.Fatal(err)
			}
		}
	}
	c, entries := tree.NewCursor(uint64(len(states)-1), false), 0
	defer c.Close()
	for c.Seek(badgertest.Key(0)); c.Valid(); c.Next() {
		entries++
	}
	if live := slices.DeleteFunc(states[len(states)-1][:], func(v []byte) bool { return v == nil }); entries != len(live) {
		t.Errorf("%d entries are left for %d keys", entries, len(live))
	}
}

// TestDropLogKeepsWhatAReplayNeeds holds the flush back while Badger begins new files.
func TestDropLogKeepsWhatAReplayNeeds(t *testing.T) {
	t.Parallel()
	opt, release := badgertest.Options(t.TempDir()).WithValueLogMaxEntries(10).WithValueThreshold(1<<10).WithNumMemtables(20), make(chan struct{})
	db, tree, _ := openManaged(t, opt.WithLogger(atMessage{opt.Logger, FlushMessage, func() { <-release }}))
	defer db.Close()
	for i := range 30 {
		commitAt(t, tree, uint64(i+1), badgertest.Key(i), badgertest.Value(i))
	}
	if dropped, err := tree.DropLog(); dropped || err != nil {
		t.Errorf("before the first flush: dropped %v, %v", dropped, err)
	}
	close(release)
	awaitFlushes(t, tree)
	dropped := 0
	for more, err := tree.DropLog(); more && err == nil; more, err = tree.DropLog() {
		dropped++
	}
	_, again, _ := openVerified(t, badgertest.Options(badgertest.Crashed(t, opt.Dir)))
	for i := range 30 {
		if err := readKey(again, i); err != nil || dropped == 0 {
			t.Fatalf("after %d files were dropped: %v", dropped, err)
		}
	}
}

// TestFlushSyncsTheLogFirst: a link to a device that can't be synced takes the place of the log.
func TestFlushSyncsTheLogFirst(t *testing.T) {
	t.Parallel()
	badgertest.SkipIfNullSyncs(t)
	opt := badgertest.Options(t.TempDir())
	db, tree, failed := openManaged(t, opt)
	commitAt(t, tree, 1, badgertest.Key(0), badgertest.Value(0))
	if err := errors.Join(os.Remove(dbdir.LogPath(opt.Dir, 0)), os.Symlink(os.DevNull, dbdir.LogPath(opt.Dir, 0))); err != nil {
		t.Fatal(err)
	}
	tree.Flush()
	commitAt(t, tree, 2, badgertest.Key(1), badgertest.Value(1))
	badgertest.Eventually(t, "the flush ends", func() bool { return len(failed)+len(db.Tables(false)) > 0 })
	if len(db.Tables(false)) > 0 {
		t.Error("a table was written although the log is not durable")
	}
}
