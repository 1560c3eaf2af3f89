package table

import (
	"bytes"
	"errors"
	"math"
	"os"
	"runtime"
	"testing"

	"github.com/dgraph-io/badger/v2/options"
	"github.com/dgraph-io/badger/v2/pb"
	sst "github.com/dgraph-io/badger/v2/table"
	"github.com/dgraph-io/badger/v2/y"

	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/test/badgertest"
)

const pagedKeys = 2000

// formats are the ways in which tables are stored.
var formats = map[string]sst.Options{
	"plain":     {},
	"zstd":      {Compression: options.ZSTD},
	"encrypted": {Compression: options.Snappy, DataKey: &pb.DataKey{Data: bytes.Repeat([]byte{7}, 16)}},
}

// paged writes a table whose index has many pages. It has the even keys.
func paged(t *testing.T, format sst.Options) (*Reader, liveTable) {
	t.Helper()
	b := Builder{Options: format, Wrote: func(*os.File) error { return nil }}
	b.Options.BlockSize, b.Options.BloomFalsePositive, b.Options.LoadingMode = 64, 0.01, options.FileIO
	err := b.Begin(sst.NewFilename(1, t.TempDir()))
	for i := 0; i < 2*pagedKeys && err == nil; i += 2 {
		err = b.Add(y.KeyWithTs(badgertest.Key(i), uint64(i+1)), y.ValueStruct{Value: badgertest.Value(i)}, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	built, err := b.End()
	if err != nil {
		t.Fatal(err)
	}
	r := NewReader(0, 0, 0)
	live, err := r.openLive(built)
	if err != nil || len(live.pages) < 5 {
		t.Fatalf("%+v, %v", live.outline, err)
	}
	return r, live
}

func find(r *Reader, in *sst.Table, k []byte) (found bool, err error) {
	s := r.Search(y.KeyWithTs(k, math.MaxUint64), nil)
	defer s.Close()
	_, found, err = s.In(in, true)
	return found, err
}

func TestPagesHaveTheWholeIndex(t *testing.T) {
	for name, format := range formats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			_, live := paged(t, format)
			defer live.table.Close()
			index, err := live.index()
			if err != nil || live.blocks != len(index.Offsets) || live.dataBytes != index.EstimatedSize {
				t.Fatalf("%d blocks with %d bytes: %v", live.blocks, live.dataBytes, err)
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
	for name, format := range formats {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, live := paged(t, format)
			defer live.table.Close()
			p := live.pages[2]
			badgertest.FlipBit(t, live.Path, 8*(live.at+int64(p.start+p.end)/2))
			if _, err := find(r, live.table, y.ParseKey(p.key)); !errors.Is(err, dbdir.ErrCorrupt) {
				t.Errorf("get: %v", err)
			}
			for reverse, from := range map[bool]int{false: 0, true: 2 * pagedKeys} {
				var reported error
				scan := Scan{Reader: r, Reverse: reverse, Failed: func(err error) { reported = err }}
				live.table.IncrRef()
				it := scan.Iterator([]*sst.Table{live.table})
				for it.Seek(y.KeyWithTs(badgertest.Key(from), math.MaxUint64)); it.Valid(); {
					it.Next()
				}
				if !errors.Is(scan.Err, dbdir.ErrCorrupt) || reported != scan.Err {
					t.Errorf("scan, reverse %t: %v; reported %v", reverse, scan.Err, reported)
				}
				it.Close()
			}
		})
	}
}

func TestFilterIsLoadedForAbsentKeys(t *testing.T) {
	t.Parallel()
	r, live := paged(t, formats["plain"])
	loadedAfter := func(first int) bool {
		for i := first; i < 2*pagedKeys; i += 2 {
			if found, err := find(r, live.table, badgertest.Key(i)); err != nil || found != (i%2 == 0) {
				t.Fatalf("key %d: found %t, %v", i, found, err)
			}
		}
		return live.filter.Load() != nil
	}
	if loadedAfter(0) {
		t.Error("gets of existing keys have loaded the filter")
	}
	r.maxFilterBytes = live.filterBytes - 1
	if loadedAfter(1) {
		t.Error("the filter was loaded beyond the limit")
	}
	r.maxFilterBytes++
	if !loadedAfter(1) || !loadedAfter(0) {
		t.Error("gets of absent keys have not loaded the filter")
	}
	Unpin([]*sst.Table{live.table})
	live = liveTable{}
	badgertest.Eventually(t, "the outline and the filter of the deleted table are freed", func() bool {
		runtime.GC()
		r.outlines.mu.RLock()
		defer r.outlines.mu.RUnlock()
		return len(r.outlines.byID) == 0 && r.outlines.filterBytes.Load() == 0
	})
}
