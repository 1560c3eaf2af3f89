package tree

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	sst "github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/storage/badgerhook"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/internal/storage/table"
	"github.com/settkv/sett/test/badgertest"
	"github.com/settkv/sett/test/long"
)

// openVerified opens the database. corrupted receives the errors of compactions.
func openVerified(t *testing.T, opt badger.Options) (db *badger.DB, u *Tree, corrupted <-chan error) {
	t.Helper()
	errs := make(chan error, 8)
	u, err := new(Tree), Recover(opt)
	if err != nil {
		t.Fatal(err)
	}
	db, err = badger.Open(u.Options(opt, func(err error) {
		select {
		case errs <- err:
		default:
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	u.Attach(db)
	t.Cleanup(func() { db.Close() })
	return db, u, errs
}

// flipBlock changes a byte in a middle block of the biggest table.
func flipBlock(t *testing.T, dir string) (path string) {
	t.Helper()
	manifest, err := dbdir.ReadManifest(dir)
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	for id, tm := range manifest.Tables {
		name := sst.NewFilename(id, dir)
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if tm.Level > 0 && info.Size() > size {
			path, size = name, info.Size()
		}
	}
	badgertest.FlipBit(t, path, size/2*8)
	return path
}

func readKey(tree *Tree, i int) error {
	got, _, found, err := tree.Get(badgertest.Key(i), math.MaxUint64)
	if err == nil && !bytes.Equal(got, badgertest.Value(i)) {
		return fmt.Errorf("key %d: found %v, %d bytes", i, found, len(got))
	}
	return err
}

// formats are the ways in which tables are stored and cached.
var formats = map[string]func(badger.Options) badger.Options{
	"plain": badgertest.Plain,
	"cached": func(o badger.Options) badger.Options {
		return o.WithBlockCacheSize(1 << 20).WithIndexCacheSize(1 << 20)
	},
	"zstd": func(o badger.Options) badger.Options { return o.WithCompression(options.ZSTD) },
	"encrypted": func(o badger.Options) badger.Options {
		return o.WithCompression(options.Snappy).WithEncryptionKey(bytes.Repeat([]byte{7}, 16)).WithBlockCacheSize(1 << 20)
	},
}

// layered opens a managed database with many versions and deletions of the keys below 300, in tiny blocks, in several
// tables of level 1 and of level 0, and in the memtable. It returns the newest timestamp.
func layered(t *testing.T, opt badger.Options, rnd *rand.Rand) (db *badger.DB, ts uint64) {
	t.Helper()
	opt = opt.WithBlockSize(700).WithNumCompactors(0).WithMaxTableSize(64 << 10).WithValueThreshold(1 << 10).WithSyncWrites(false)
	for round, commits := range []int{1500, 100, 100, 100} {
		var err error
		if db, err = badger.OpenManaged(opt); err != nil {
			t.Fatal(err)
		}
		if round == 1 {
			var tree Tree
			tree.Attach(db)
			err = compactOnce(&tree, 0)
		}
		for range commits {
			ts++
			txn, k := db.NewTransactionAt(ts, true), badgertest.Key(rnd.IntN(1+rnd.IntN(300)))
			if rnd.IntN(4) == 0 {
				err = errors.Join(err, txn.Delete(k))
			} else {
				err = errors.Join(err, txn.Set(k, badgertest.Value(int(ts))[:1+rnd.IntN(255)]))
			}
			err = errors.Join(err, txn.CommitAt(ts, nil))
		}
		if round < 3 {
			err = errors.Join(err, db.Close())
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Cleanup(func() { db.Close() })
	return db, ts
}

// TestTreeReadsWhatBadgerReads guards what a Tree knows of Badger: its fields, the format of blocks, the hash of bloom
// filters, the mark of a deletion, and the order of memtables and tables.
func TestTreeReadsWhatBadgerReads(t *testing.T) {
	t.Parallel()
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	for name, format := range formats {
		t.Run(name, func(t *testing.T) {
			rnd := rand.New(rand.NewPCG(seed, 0))
			db, newest := layered(t, format(badgertest.Options(t.TempDir())), rnd)
			tree := new(Tree)
			tree.Attach(db)
			if levels := tree.open.Load().levels; levels[0].Count() < 2 || levels[1].Count() < 2 {
				t.Fatalf("tables: %v", db.Tables(false))
			}
			rounds := long.Size(4, 8)
			for round := range rounds {
				txn := db.NewTransactionAt(newest-uint64(round*rnd.IntN(200)), false)
				compareGets(t, tree, txn, nil)
				crowd := int64(round / (rounds / 2) * table.MaxHeldBytes) // makes the cursor drop its blocks
				tree.open.Load().reader.Held.Store(crowd)
				var recent Recent
				if compareGets(t, tree, txn, &recent); crowd > 0 && tree.open.Load().reader.Held.Load() > crowd {
					t.Error("gets keep blocks beyond the limit")
				}
				recent.Release()
				compareScans(t, tree, txn, round%2 == 1, rnd)
				if held := tree.open.Load().reader.Held.Load() - crowd; held != 0 {
					t.Errorf("closed readers hold %d bytes", held)
				}
			}
		})
	}
}

func compareGets(t *testing.T, tree *Tree, txn *badger.Txn, recent *Recent) {
	t.Helper()
	for i := range 301 {
		var want []byte
		var wantVersion uint64
		item, err := txn.Get(badgertest.Key(i))
		if err == nil {
			wantVersion = item.Version()
			want, err = item.ValueCopy(nil)
		}
		got, version, found, gotErr := tree.GetNear(recent, badgertest.Key(i), txn.ReadTs())
		if gotErr != nil || found != (err == nil) || version != wantVersion || !bytes.Equal(got, want) {
			t.Fatalf("key %d at %d: version %d, %v; Badger has version %d, %v", i, txn.ReadTs(), version, gotErr, wantVersion, err)
		}
	}
}

func compareScans(t *testing.T, tree *Tree, txn *badger.Txn, reverse bool, rnd *rand.Rand) {
	t.Helper()
	it := txn.NewIterator(badger.IteratorOptions{Reverse: reverse, AllVersions: true})
	defer it.Close()
	crowd := tree.open.Load().reader.Held.Load()
	c := tree.NewCursor(txn.ReadTs(), reverse)
	defer c.Close()
	for seek := range 100 {
		from, steps := append(badgertest.Key(rnd.IntN(301)), "x"[:seek%2]...), 20
		if seek < 2 { // before and after all keys
			from, steps = []byte{byte(255 * seek)}, math.MaxInt
		}
		it.Seek(from)
		for c.Seek(from); it.Valid() && steps > 0; steps-- {
			if c.Rest(); crowd > 0 && tree.open.Load().reader.Held.Load() > crowd {
				t.Fatal("a cursor rests with blocks beyond the limit")
			}
			want, err := it.Item().ValueCopy(nil)
			if err != nil || !c.Valid() {
				t.Fatalf("from %q, reverse %v: no key %q: %v, %v", from, reverse, it.Item().Key(), err, c.Err())
			}
			got, exists := c.Value()
			if !bytes.Equal(c.Key(), it.Item().Key()) || !bytes.Equal(got, want) || exists == it.Item().IsDeletedOrExpired() {
				t.Fatalf("from %q, reverse %v: key %q; Badger has %v", from, reverse, c.Key(), it.Item())
			}
			it.Next()
			c.Next()
		}
		if c.Valid() != it.Valid() || c.Err() != nil {
			t.Fatalf("from %q, reverse %v: valid %v, %v", from, reverse, c.Valid(), c.Err())
		}
	}
}

// TestCorruptBlockIsAnError: a start does not read all blocks. The reads that need the corrupt one return an error, and
// the later starts verify all tables.
func TestCorruptBlockIsAnError(t *testing.T) {
	dir := badgertest.Deep(t, badgertest.Plain)
	path := flipBlock(t, dir)
	_, tree, failed := openVerified(t, badgertest.DeepOptions(dir).WithNumCompactors(0))
	corrupt := 0
	for i := range badgertest.DeepKeys {
		err := readKey(tree, i)
		if errors.Is(err, dbdir.ErrCorrupt) {
			corrupt++
			called := false
			if err := tree.Verified(badgertest.Key(i), badgertest.Key(i), func() error { called = true; return nil }); called || !errors.Is(err, dbdir.ErrCorrupt) {
				t.Errorf("Verified of key %d: %v; Badger may read the block: %v", i, err, called)
			}
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if corrupt == 0 || corrupt > 20 || len(failed) == 0 {
		t.Errorf("%d keys are reported as corrupt, with %d failures", corrupt, len(failed))
	}
	dir = badgertest.Crashed(t, dir)
	for range 2 {
		if err := Recover(badgertest.DeepOptions(dir)); !errors.Is(err, dbdir.ErrCorrupt) {
			t.Errorf("a later start: %v", err)
		}
	}
	path = filepath.Join(dir, filepath.Base(path))
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	badgertest.FlipBit(t, path, info.Size()/2*8) // back
	if err := Recover(badgertest.DeepOptions(dir)); err != nil || dbdir.VerifyScheduled(dir) {
		t.Errorf("a start with intact tables: %v, verifyAll %v", err, dbdir.VerifyScheduled(dir))
	}
}

// oneTable creates a database with one table, on level 1.
func oneTable(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	db, err := badger.Open(badgertest.DeepOptions(dir).WithNumCompactors(0).WithCompactL0OnClose(true))
	if err != nil {
		t.Fatal(err)
	}
	wb := db.NewWriteBatch()
	for i := range 500 {
		err = errors.Join(err, wb.Set(badgertest.Key(i), badgertest.Value(i)))
	}
	if err := errors.Join(err, wb.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestVerifiedChecksAfterTheCall: Badger reads the file itself, which may change after the first check.
func TestVerifiedChecksAfterTheCall(t *testing.T) {
	dir := oneTable(t)
	_, tree, _ := openVerified(t, badgertest.DeepOptions(dir))
	if err := tree.Verified(badgertest.Key(0), badgertest.Key(badgertest.DeepKeys), func() error { flipBlock(t, dir); return nil }); !errors.Is(err, dbdir.ErrCorrupt) {
		t.Errorf("got %v", err)
	}
}

// atMessage calls on at each debug message with the given format.
type atMessage struct {
	badger.Logger
	format string
	on     func()
}

func (l atMessage) Debugf(format string, _ ...any) {
	if format == l.format {
		l.on()
	}
}

// compactOnce runs a compaction of a level.
func compactOnce(tree *Tree, level int) error {
	return tree.compact(job{level: level, newest: math.MaxUint64}, new(table.Builder))
}

// TestCompactionNeverDropsACorruptBlock: the keys of the block would be missing in a valid table.
func TestCompactionNeverDropsACorruptBlock(t *testing.T) {
	for moment, message := range map[string]string{"before": CompactionMessage, "during": TableMessage} {
		t.Run(moment, func(t *testing.T) {
			dir := oneTable(t)
			var path string
			opt := badgertest.DeepOptions(dir).WithNumCompactors(0)
			_, tree, failed := openVerified(t, opt.WithLogger(atMessage{opt.Logger, message, sync.OnceFunc(func() { path = flipBlock(t, dir) })}))
			if err := compactOnce(tree, 1); !errors.Is(err, dbdir.ErrCorrupt) || !errors.Is(<-failed, dbdir.ErrCorrupt) || !dbdir.VerifyScheduled(dir) {
				t.Fatalf("compaction: %v, verifyAll %v", err, dbdir.VerifyScheduled(dir))
			}
			named, err := table.Named(opt)
			if id, _ := sst.ParseFileID(path); err != nil || len(named) != 1 || named[id] == nil {
				t.Errorf("the manifest names %v (%v), want only %s", named, err, path)
			}
		})
	}
}

// TestReadsDuringCompaction: a compaction moves and deletes tables while they are read.
func TestReadsDuringCompaction(t *testing.T) {
	t.Parallel()
	dir := badgertest.Deep(t, badgertest.Plain)
	before, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	_, tree, _ := openVerified(t, badgertest.DeepOptions(dir).WithNumCompactors(0).WithLevelOneSize(1<<10))
	var reader sync.WaitGroup
	var done atomic.Bool
	reader.Go(func() {
		for i := 0; !done.Load(); i = (i + 997) % badgertest.DeepKeys {
			if err := readKey(tree, i); err != nil {
				t.Error(err)
				return
			}
		}
	})
	defer reader.Wait()
	defer done.Store(true)
	levels := tree.open.Load().levels
	for level := 2; level < len(levels)-1; level++ { // the last step rewrites the tables, the others move them
		for levels[level].Count() > 0 {
			if err := tree.compact(job{level: level, newest: math.MaxUint64, mayMove: level < len(levels)-2}, new(table.Builder)); err != nil {
				t.Fatal(err)
			}
		}
		named, err := table.Named(badgertest.DeepOptions(dir))
		if moved := level < len(levels)-2; err != nil || moved && !slices.ContainsFunc(slices.Collect(maps.Values(named)), func(f *table.File) bool { return f.Path == before[0] }) {
			t.Fatalf("after the move from level %d the manifest lacks %s (%v)", level, before[0], err)
		}
	}
	for _, path := range before {
		badgertest.Eventually(t, "a compaction removes "+path, func() bool {
			_, err := os.Stat(path)
			return errors.Is(err, os.ErrNotExist)
		})
	}
}

// TestCursorKeepsItsTables: a table that a compaction has replaced stays until its last reader is closed.
func TestCursorKeepsItsTables(t *testing.T) {
	dir := oneTable(t)
	_, tree, _ := openVerified(t, badgertest.DeepOptions(dir).WithNumCompactors(0))
	c := tree.NewCursor(math.MaxUint64, false)
	if err := compactOnce(tree, 1); err != nil {
		t.Error(err)
	}
	n := 0
	for c.Seek(badgertest.Key(0)); c.Valid(); c.Next() {
		if got, _ := c.Value(); bytes.Equal(got, badgertest.Value(n)) {
			n++
		}
	}
	if n != 500 || c.Err() != nil {
		t.Errorf("the cursor has read %d keys: %v", n, c.Err())
	}
	c.Close()
	if files, _, err := dbdir.TableFiles(dir); err != nil || len(files) != 1 {
		t.Errorf("tables %v, %v", files, err)
	}
}

// TestLongKeysGetBigBlocks: with small blocks, the index would repeat every one of these keys.
func TestLongKeysGetBigBlocks(t *testing.T) {
	db, tree, _ := openVerified(t, badgertest.Options(t.TempDir()).WithMaxTableSize(1<<20).WithNumCompactors(0).WithSyncWrites(false))
	prefix := bytes.Repeat([]byte{'k'}, 20<<10)
	for i := range 60 {
		if err := db.Update(func(txn *badger.Txn) error { return txn.Set(slices.Concat(prefix, badgertest.Key(i)), nil) }); err != nil {
			t.Fatal(err)
		}
	}
	badgertest.Eventually(t, "a table is written", func() bool { return len(db.Tables(false)) > 0 })
	tables := tree.open.Load().pinAll()
	defer table.Unpin(tables)
	if blocks := len(badgerhook.TableBlocks(tables[0])); blocks > 3 {
		t.Errorf("the first table has %d blocks", blocks)
	}
}

// TestCachedBlockOutlivesItsFile: the cache has only verified copies.
func TestCachedBlockOutlivesItsFile(t *testing.T) {
	dir := oneTable(t)
	db, _, _ := openVerified(t, badgertest.DeepOptions(dir).WithNumCompactors(0))
	tree := &Tree{CacheBytes: 16 << 20}
	tree.Attach(db)
	for i := range 1000 {
		if err := readKey(tree, i/2); err != nil {
			t.Fatal(err)
		}
	}
	flipBlock(t, dir)
	for i := range 500 {
		if got, _, _, err := tree.Get(badgertest.Key(i), 1<<62); err != nil || !bytes.Equal(got, badgertest.Value(i)) {
			t.Fatalf("key %d: %v", i, err)
		}
	}
}

func TestBadgerKeepsNoIndexOfATableThatOnlyTheTreeReads(t *testing.T) {
	t.Parallel()
	db, tree, _ := openManaged(t, dbdir.OnlyThroughTree(badgertest.Options(t.TempDir())))
	defer db.Close()
	commitAt(t, tree, 1, badgertest.Key(1), badgertest.Value(1))
	tree.Flush()
	awaitFlushes(t, tree)
	if blocks := badgerhook.TableBlocks(tree.open.Load().levels[0].List()[0]); blocks != nil {
		t.Errorf("Badger keeps the places of %d blocks", len(blocks))
	}
}
