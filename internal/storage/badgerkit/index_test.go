package badgerkit

import (
	"bytes"
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	badger "github.com/dgraph-io/badger/v2"
	"github.com/dgraph-io/badger/v2/y"
)

const pagedKeys = 2000

// paged returns a tree with one table, whose index has many pages. It has the even keys.
func paged(t *testing.T, change func(badger.Options) badger.Options) (*Tree, liveTable) {
	t.Helper()
	db, tree, _ := openManaged(t, change(OnlyThroughTree(testOptions(t.TempDir()))).WithBlockSize(64).WithValueThreshold(1<<10).WithMaxTableSize(4<<20))
	t.Cleanup(func() { db.Close() })
	for i := 0; i < 2*pagedKeys; i += 2 {
		commitAt(t, tree, uint64(i+1), key(i), value(i))
	}
	tree.FlushAtNextWrite()
	commitAt(t, tree, 2*pagedKeys, []byte("z"), nil)
	awaitFlushes(t, tree)
	in := tree.open.Load()
	live, err := in.openLive(in.levels[0].list()[0])
	if err != nil || len(live.pages) < 5 {
		t.Fatalf("%+v, %v", live.outline, err)
	}
	return tree, live
}

func TestPagesHaveTheWholeIndex(t *testing.T) {
	for name, change := range formats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, live := paged(t, change)
			index, err := live.index()
			if err != nil || live.blocks != len(index.Offsets) || live.dataBytes != index.EstimatedSize || tableBlocks(live.table) != nil {
				t.Fatalf("%d blocks with %d bytes, %d in Badger's memory: %v", live.blocks, live.dataBytes, len(tableBlocks(live.table)), err)
			}
			for i, want := range index.Offsets {
				got, err := live.place(i)
				if err != nil || !bytes.Equal(got.Key, want.Key) || got.Offset != want.Offset || got.Len != want.Len {
					t.Fatalf("block %d: got %v, %v; want %v", i, got, err, want)
				}
				for at, want := range map[string]int{string(want.Key): i + 1, string(y.KeyWithTs(y.ParseKey(want.Key), math.MaxUint64)): i} {
					if next, err := live.blockAfter([]byte(at)); err != nil || next != want {
						t.Fatalf("after %q: got block %d, %v; want %d", at, next, err, want)
					}
				}
			}
		})
	}
}

// The checksum of the index was right when the outline was made. A wrong page would lead a get to another block, where its key is absent.
func TestCorruptPageIsAnError(t *testing.T) {
	for name, change := range formats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tree, live := paged(t, change)
			tree.fail = nil
			p := live.pages[2]
			flipBit(t, live.path, 8*(live.at+int64(p.start+p.end)/2))
			if _, _, _, err := tree.Get(y.ParseKey(p.key), math.MaxUint64); !errors.Is(err, ErrCorrupt) {
				t.Errorf("get: %v", err)
			}
			for reverse, from := range map[bool]int{false: 0, true: 2 * pagedKeys} {
				c := tree.NewCursor(math.MaxUint64, reverse)
				for c.Seek(key(from)); c.Valid(); {
					c.Next()
				}
				if !errors.Is(c.Err(), ErrCorrupt) {
					t.Errorf("scan, reverse %t: %v", reverse, c.Err())
				}
				c.Close()
			}
		})
	}
}

func TestFilterIsLoadedForAbsentKeys(t *testing.T) {
	t.Parallel()
	tree, _ := paged(t, plain)
	in := tree.open.Load()
	if err := errors.Join(compactOnce(tree, 0), compactOnce(tree, 1)); err != nil {
		t.Fatal(err)
	}
	live, err := in.openLive(in.levels[deepLevel].list()[0])
	if err != nil {
		t.Fatal(err)
	}
	loadedAfter := func(first int) bool {
		for i := first; i < 2*pagedKeys; i += 2 {
			if _, _, found, err := tree.Get(key(i), math.MaxUint64); err != nil || found != (i%2 == 0) {
				t.Fatalf("key %d: found %t, %v", i, found, err)
			}
		}
		return live.filter.Load() != nil
	}
	if loadedAfter(0) {
		t.Error("gets of existing keys have loaded the filter")
	}
	if in.maxFilterBytes = live.filterBytes - 1; loadedAfter(1) {
		t.Error("the filter was loaded beyond the limit")
	}
	if in.maxFilterBytes++; !loadedAfter(1) || !loadedAfter(0) {
		t.Error("gets of absent keys have not loaded the filter")
	}
	id := live.table.ID()
	live = liveTable{}
	if err := compactOnce(tree, deepLevel); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the outline and the filter of the replaced table are freed", func() bool {
		runtime.GC()
		in.outlines.mu.RLock()
		defer in.outlines.mu.RUnlock()
		return in.outlines.byID[id] == nil && in.outlines.filterBytes.Load() == 0
	})
}

func TestTableThatCannotBeOpenedIsAnError(t *testing.T) {
	t.Parallel()
	dir := deep(t, plain)
	tables, err := filepath.Glob(filepath.Join(dir, "*.sst"))
	if err != nil || len(tables) < 4 {
		t.Fatal(tables, err)
	}
	// Root may open any file, but no directory.
	if err := errors.Join(os.Remove(tables[0]), os.Mkdir(tables[0], 0o700)); err != nil {
		t.Fatal(err)
	}
	for range 50 { // Badger opens the tables in random order
		if _, err := OpenManaged(OnlyThroughTree(deepOptions(dir))); err == nil || !strings.Contains(err.Error(), tables[0]) {
			t.Fatalf("got %v, want an error that names %s", err, tables[0])
		}
	}
}
