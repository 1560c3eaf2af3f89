package badgerkit

import (
	"bytes"
	"encoding/binary"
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
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/table"

	"github.com/settkv/sett/internal/testing/long"
)

// deepOptions returns options with which a small database has many blocks and, after DB.Flatten, its tables on level
// 2.
func deepOptions(dir string) badger.Options {
	return testOptions(dir).WithBlockSize(4 << 10).WithLevelOneSize(1 << 20)
}

const deepKeys = 16_000

// deep creates a database of deepKeys keys whose tables are all below levels 0 and 1.
func deep(t *testing.T, change func(badger.Options) badger.Options) string {
	t.Helper()
	dir := t.TempDir()
	db, err := badger.Open(change(deepOptions(dir)))
	if err != nil {
		t.Fatal(err)
	}
	wb := db.NewWriteBatch()
	for i := range deepKeys {
		if err := wb.Set(key(i), value(i)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(wb.Flush(), db.Close()); err != nil { // Close writes all data to tables
		t.Fatal(err)
	}
	if db, err = badger.Open(change(deepOptions(dir))); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(db.Flatten(1), db.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

func value(i int) []byte {
	rnd := rand.New(rand.NewPCG(uint64(i), 0))
	b := make([]byte, 0, 256)
	for range cap(b) / 8 {
		b = binary.LittleEndian.AppendUint64(b, rnd.Uint64())
	}
	return b
}

func plain(o badger.Options) badger.Options { return o }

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
	manifest, err := readManifest(dir)
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	for id, tm := range manifest.Tables {
		name := table.NewFilename(id, dir)
		info, err := os.Stat(name)
		if err != nil {
			t.Fatal(err)
		}
		if tm.Level > 0 && info.Size() > size {
			path, size = name, info.Size()
		}
	}
	flipBit(t, path, size/2*8)
	return path
}

// flipBit changes a bit of a file in place.
func flipBit(t *testing.T, path string, bit int64) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	var b [1]byte
	_, readErr := f.ReadAt(b[:], bit/8)
	b[0] ^= 1 << (bit % 8)
	_, err = f.WriteAt(b[:], bit/8)
	if err := errors.Join(readErr, err, f.Close()); err != nil {
		t.Fatal(err)
	}
}

func readKey(tree *Tree, i int) error {
	got, _, found, err := tree.Get(key(i), math.MaxUint64)
	if err == nil && !bytes.Equal(got, value(i)) {
		return fmt.Errorf("key %d: found %v, %d bytes", i, found, len(got))
	}
	return err
}

// formats are the ways in which tables are stored and cached.
var formats = map[string]func(badger.Options) badger.Options{
	"plain": plain,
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
			txn, k := db.NewTransactionAt(ts, true), key(rnd.IntN(1+rnd.IntN(300)))
			if rnd.IntN(4) == 0 {
				err = errors.Join(err, txn.Delete(k))
			} else {
				err = errors.Join(err, txn.Set(k, value(int(ts))[:1+rnd.IntN(255)]))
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
			db, newest := layered(t, format(testOptions(t.TempDir())), rnd)
			tree := new(Tree)
			tree.Attach(db)
			if levels := tree.open.Load().levels; len(*levels[0].tables) < 2 || len(*levels[1].tables) < 2 {
				t.Fatalf("tables: %v", db.Tables(false))
			}
			rounds := long.Size(4, 8)
			for round := range rounds {
				txn := db.NewTransactionAt(newest-uint64(round*rnd.IntN(200)), false)
				compareGets(t, tree, txn, nil)
				crowd := int64(round / (rounds / 2) * maxHeldBytes) // makes the cursor drop its blocks
				tree.held.Store(crowd)
				var recent Recent
				if compareGets(t, tree, txn, &recent); crowd > 0 && tree.held.Load() > crowd {
					t.Error("gets keep blocks beyond the limit")
				}
				recent.Release()
				compareScans(t, tree, txn, round%2 == 1, rnd)
				if held := tree.held.Load() - crowd; held != 0 {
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
		item, err := txn.Get(key(i))
		if err == nil {
			wantVersion = item.Version()
			want, err = item.ValueCopy(nil)
		}
		got, version, found, gotErr := tree.GetNear(recent, key(i), txn.ReadTs())
		if gotErr != nil || found != (err == nil) || version != wantVersion || !bytes.Equal(got, want) {
			t.Fatalf("key %d at %d: version %d, %v; Badger has version %d, %v", i, txn.ReadTs(), version, gotErr, wantVersion, err)
		}
	}
}

func compareScans(t *testing.T, tree *Tree, txn *badger.Txn, reverse bool, rnd *rand.Rand) {
	t.Helper()
	it := txn.NewIterator(badger.IteratorOptions{Reverse: reverse, AllVersions: true})
	defer it.Close()
	crowd := tree.held.Load()
	c := tree.NewCursor(txn.ReadTs(), reverse)
	defer c.Close()
	for seek := range 100 {
		from, steps := append(key(rnd.IntN(301)), "x"[:seek%2]...), 20
		if seek < 2 { // before and after all keys
			from, steps = []byte{byte(255 * seek)}, math.MaxInt
		}
		it.Seek(from)
		for c.Seek(from); it.Valid() && steps > 0; steps-- {
			if c.Rest(); crowd > 0 && tree.held.Load() > crowd {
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
	dir := deep(t, plain)
	path := flipBlock(t, dir)
	_, tree, failed := openVerified(t, deepOptions(dir).WithNumCompactors(0))
	corrupt := 0
	for i := range deepKeys {
		err := readKey(tree, i)
		if errors.Is(err, ErrCorrupt) {
			corrupt++
			called := false
			if err := tree.Verified(key(i), key(i), func() error { called = true; return nil }); called || !errors.Is(err, ErrCorrupt) {
				t.Errorf("Verified of key %d: %v; Badger may read the block: %v", i, err, called)
			}
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if corrupt == 0 || corrupt > 20 || len(failed) == 0 {
		t.Errorf("%d keys are reported as corrupt, with %d failures", corrupt, len(failed))
	}
	dir = crashed(t, dir)
	for range 2 {
		if err := Recover(deepOptions(dir)); !errors.Is(err, ErrCorrupt) {
			t.Errorf("a later start: %v", err)
		}
	}
	path = filepath.Join(dir, filepath.Base(path))
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	flipBit(t, path, info.Size()/2*8) // back
	if err := Recover(deepOptions(dir)); err != nil || VerifyScheduled(dir) {
		t.Errorf("a start with intact tables: %v, verifyAll %v", err, VerifyScheduled(dir))
	}
}

// oneTable creates a database with one table, on level 1.
func oneTable(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	db, err := badger.Open(deepOptions(dir).WithNumCompactors(0).WithCompactL0OnClose(true))
	if err != nil {
		t.Fatal(err)
	}
	wb := db.NewWriteBatch()
	for i := range 500 {
		err = errors.Join(err, wb.Set(key(i), value(i)))
	}
	if err := errors.Join(err, wb.Flush(), db.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// TestVerifiedChecksAfterTheCall: Badger reads the file itself, which may change after the first check.
func TestVerifiedChecksAfterTheCall(t *testing.T) {
	dir := oneTable(t)
	_, tree, _ := openVerified(t, deepOptions(dir))
	if err := tree.Verified(key(0), key(deepKeys), func() error { flipBlock(t, dir); return nil }); !errors.Is(err, ErrCorrupt) {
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
	return tree.compact(job{level: level, newest: math.MaxUint64}, new(builder))
}

// TestCompactionNeverDropsACorruptBlock: the keys of the block would be missing in a valid table.
func TestCompactionNeverDropsACorruptBlock(t *testing.T) {
	for moment, message := range map[string]string{"before": CompactionMessage, "during": TableMessage} {
		t.Run(moment, func(t *testing.T) {
			dir := oneTable(t)
			var path string
			opt := deepOptions(dir).WithNumCompactors(0)
			_, tree, failed := openVerified(t, opt.WithLogger(atMessage{opt.Logger, message, sync.OnceFunc(func() { path = flipBlock(t, dir) })}))
			if err := compactOnce(tree, 1); !errors.Is(err, ErrCorrupt) || !errors.Is(<-failed, ErrCorrupt) || !VerifyScheduled(dir) {
				t.Fatalf("compaction: %v, verifyAll %v", err, VerifyScheduled(dir))
			}
			named, err := namedTables(opt)
			if id, _ := table.ParseFileID(path); err != nil || len(named) != 1 || named[id] == nil {
				t.Errorf("the manifest names %v (%v), want only %s", named, err, path)
			}
		})
	}
}

// TestReadsDuringCompaction: a compaction moves and deletes tables while they are read.
func TestReadsDuringCompaction(t *testing.T) {
	t.Parallel()
	dir := deep(t, plain)
	before, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil {
		t.Fatal(err)
	}
	_, tree, _ := openVerified(t, deepOptions(dir).WithNumCompactors(0).WithLevelOneSize(1<<10))
	var reader sync.WaitGroup
	var done atomic.Bool
	reader.Go(func() {
		for i := 0; !done.Load(); i = (i + 997) % deepKeys {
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
		for levels[level].count() > 0 {
			if err := tree.compact(job{level: level, newest: math.MaxUint64, mayMove: level < len(levels)-2}, new(builder)); err != nil {
				t.Fatal(err)
			}
		}
		named, err := namedTables(deepOptions(dir))
		if moved := level < len(levels)-2; err != nil || moved && !slices.ContainsFunc(slices.Collect(maps.Values(named)), func(f *tableFile) bool { return f.path == before[0] }) {
			t.Fatalf("after the move from level %d the manifest lacks %s (%v)", level, before[0], err)
		}
	}
	for _, path := range before {
		eventually(t, "a compaction removes "+path, func() bool {
			_, err := os.Stat(path)
			return errors.Is(err, os.ErrNotExist)
		})
	}
}

// TestCursorKeepsItsTables: a table that a compaction has replaced stays until its last reader is closed.
func TestCursorKeepsItsTables(t *testing.T) {
	dir := oneTable(t)
	_, tree, _ := openVerified(t, deepOptions(dir).WithNumCompactors(0))
	c := tree.NewCursor(math.MaxUint64, false)
	if err := compactOnce(tree, 1); err != nil {
		t.Error(err)
	}
	n := 0
	for c.Seek(key(0)); c.Valid(); c.Next() {
		if got, _ := c.Value(); bytes.Equal(got, value(n)) {
			n++
		}
	}
	if n != 500 || c.Err() != nil {
		t.Errorf("the cursor has read %d keys: %v", n, c.Err())
	}
	c.Close()
	if files, _, err := tableFiles(dir); err != nil || len(files) != 1 {
		t.Errorf("tables %v, %v", files, err)
	}
}

// TestLongKeysGetBigBlocks: with small blocks, the index would repeat every one of these keys.
func TestLongKeysGetBigBlocks(t *testing.T) {
	db, tree, _ := openVerified(t, testOptions(t.TempDir()).WithMaxTableSize(1<<20).WithNumCompactors(0).WithSyncWrites(false))
	prefix := bytes.Repeat([]byte{'k'}, 20<<10)
	for i := range 60 {
		if err := db.Update(func(txn *badger.Txn) error { return txn.Set(slices.Concat(prefix, key(i)), nil) }); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "a table is written", func() bool { return len(db.Tables(false)) > 0 })
	tables := tree.open.Load().pinAll()
	defer unpin(tables)
	if blocks := len(tableBlocks(tables[0])); blocks > 3 {
		t.Errorf("the first table has %d blocks", blocks)
	}
}

func eventually(t *testing.T, what string, cond func() bool) {
	t.Helper()
	tick := time.NewTicker(2 * time.Millisecond)
	defer tick.Stop()
	deadline := time.After(20 * time.Second)
	for !cond() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("it does not happen that %s", what)
		}
	}
}
