package backup

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	badger "github.com/dgraph-io/badger/v2"
	"pgregory.net/rapid"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/dbdir"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/property"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// content is a kv.Backup with fixed entries.
type content struct {
	header  kv.BackupHeader
	entries []kv.BackupEntry
	next    int
	err     error
}

func (c *content) Header() kv.BackupHeader { return c.header }
func (c *content) Next() bool              { c.next++; return c.next <= len(c.entries) }
func (c *content) Entry() *kv.BackupEntry  { return &c.entries[c.next-1] }
func (c *content) Err() error              { return c.err }
func (c *content) Close()                  {}

func header(base, rev kv.Revision) kv.BackupHeader {
	return kv.BackupHeader{
		ClusterID: "c-1", Node: "node-1", CreatedAt: time.UnixMilli(1700000000123).UTC(), Base: base, Revision: rev, Keys: 3, Bytes: 100,
	}
}

func put(key, value string, rev kv.Revision) kv.BackupEntry {
	return kv.BackupEntry{Item: kv.Item{Key: key, Value: []byte(value), CreateRevision: min(rev, 2), ModRevision: rev, Version: 1 + uint64(rev)/2}}
}

func deletion(key string, rev kv.Revision) kv.BackupEntry {
	return kv.BackupEntry{Deleted: true, Item: kv.Item{Key: key, ModRevision: rev}}
}

func write(t testing.TB, h kv.BackupHeader, entries ...kv.BackupEntry) ([]byte, Summary) {
	t.Helper()
	var buf bytes.Buffer
	sum, err := Write(&buf, &content{header: h, entries: entries})
	if err != nil {
		t.Fatalf("write: %v", err)
	}
	return buf.Bytes(), sum
}

// chain returns a full backup and two incremental backups.
func chain(t testing.TB) [3][]byte {
	typed := put("b", strings.Repeat("v", 300), 4)
	typed.Item.ContentType, typed.Item.ExpiresAt = "text/plain", time.UnixMilli(1800000000123).UTC()
	base, _ := write(t, header(0, 5), put("a", "1", 5), typed, put("c\x00", "", 2))
	first, _ := write(t, header(5, 9), put("d", "4", 6), deletion("a", 9))
	second, _ := write(t, header(9, 10), put("a", "new", 10))
	return [3][]byte{base, first, second}
}

func read(r io.Reader) ([]kv.BackupEntry, Summary, error) {
	b, err := NewPartReader(r)
	if err != nil {
		return nil, Summary{}, err
	}
	var list []kv.BackupEntry
	for b.Next() {
		e := *b.Entry()
		e.Item.Value = bytes.Clone(e.Item.Value)
		list = append(list, e)
	}
	return list, b.Summary(), b.Err()
}

// valueSizes ends with a value that almost fills a frame, and one that needs a frame of its own.
var valueSizes = []int{0, 1, 1000, 1<<20 - 30, 3 << 20}

func TestRoundTrip(t *testing.T) {
	t.Parallel()
	sizes := long.Size(valueSizes[:3], valueSizes)
	property.Check(t, func(t *rapid.T) {
		keys := rapid.SliceOfNDistinct(rapid.StringN(1, 20, -1), 0, 12, rapid.ID).Draw(t, "keys")
		h := header(rapid.SampledFrom([]kv.Revision{0, 7}).Draw(t, "base"), 1000)
		rev := h.Base
		var want []kv.BackupEntry
		for _, k := range keys {
			rev += rapid.SampledFrom([]kv.Revision{1, 5}).Draw(t, "revisions")
			it := kv.Item{
				Key: k, ModRevision: rev, CreateRevision: rev - rapid.SampledFrom([]kv.Revision{0, rev / 2}).Draw(t, "age"),
				Version:     rapid.Uint64Range(1, maxCount).Draw(t, "version"),
				ContentType: rapid.StringMatching(`[ -~]{0,10}`).Draw(t, "type"),
				Value:       bytes.Repeat([]byte{'v'}, rapid.SampledFrom(sizes).Draw(t, "size")),
			}
			if rapid.Bool().Draw(t, "expires") {
				it.ExpiresAt = time.UnixMilli(rapid.Int64Range(1, 1<<42).Draw(t, "at")).UTC()
			}
			want = append(want, kv.BackupEntry{Item: it})
			if h.Base != 0 && rapid.Bool().Draw(t, "deleted") {
				want[len(want)-1] = deletion(k, rev)
			}
		}
		if h.Base == 0 {
			slices.SortFunc(want, func(a, b kv.BackupEntry) int { return strings.Compare(a.Item.Key, b.Item.Key) })
		}
		roundTrip(t, h, want)
	})
}

func TestLargeValuesRoundTrip(t *testing.T) {
	var want []kv.BackupEntry
	for i, size := range slices.Concat(valueSizes, valueSizes) {
		want = append(want, put(fmt.Sprint("key-", i), strings.Repeat("v", size), 5))
	}
	roundTrip(t, header(0, 5), want)
}

func roundTrip(t rapid.TB, h kv.BackupHeader, want []kv.BackupEntry) {
	var buf bytes.Buffer
	wrote, err := Write(&buf, &content{header: h, entries: want})
	if err != nil {
		t.Fatal(err)
	}
	got, sum, err := read(iotest.HalfReader(bytes.NewReader(buf.Bytes())))
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %d entries, wrote %d, or they differ: %v", len(got), len(want), err)
	}
	if sum != wrote || sum.Bytes != uint64(buf.Len()) || sum.Entries != uint64(len(want)) {
		t.Fatalf("read %+v, wrote %+v", sum, wrote)
	}
}

func TestChain(t *testing.T) {
	c := chain(t)
	b, err := NewReader(bytes.NewReader(bytes.Join(c[:], nil)))
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for b.Next() {
		e := b.Entry()
		got = append(got, fmt.Sprintf("%d:%s=%d,%t", b.Header().Revision, e.Item.Key, e.Item.ModRevision, e.Deleted))
	}
	want := []string{"5:a=5,false", "5:b=4,false", "5:c\x00=2,false", "9:d=6,false", "9:a=9,true", "10:a=10,false"}
	if b.Err() != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("read %q, %v, want %q", got, b.Err(), want)
	}
	if sum := b.Summary(); sum.Files != 3 || sum.Entries != 6 || sum.Bytes != uint64(len(c[0])+len(c[1])+len(c[2])) {
		t.Errorf("summary: %+v", sum)
	}
}

// Each chain that must not be restored is rejected with a message that names the reason.
func TestWrongChains(t *testing.T) {
	c := chain(t)
	foreign := header(5, 9)
	foreign.ClusterID = "c-2"
	other, _ := write(t, foreign, put("d", "4", 6))
	newer := bytes.Clone(c[0])
	newer[8] = 2
	for name, test := range map[string]struct {
		files [][]byte
		want  string
	}{
		"empty":                  {nil, "truncated"},
		"begins with changes":    {[][]byte{c[1], c[2]}, "only the changes after revision 5"},
		"a gap":                  {[][]byte{c[0], c[2]}, "file 2 of the chain: backup has the changes after revision 9, but the one before it ends at revision 5"},
		"wrong order":            {[][]byte{c[0], c[2], c[1]}, "order them by revision"},
		"twice":                  {[][]byte{c[0], c[1], c[1]}, "file 3 of the chain"},
		"two full backups":       {[][]byte{c[0], c[0]}, "can only be the first"},
		"another cluster":        {[][]byte{c[0], other}, `cluster "c-2"`},
		"a newer format":         {[][]byte{newer}, "use a newer one"},
		"a newer format inside":  {[][]byte{c[0], append([]byte("SETTBACK\x02"), c[1][9:]...)}, "file 2 of the chain: backup has format 2"},
		"another kind of file":   {[][]byte{[]byte("SETTSNAP and more than a few bytes")}, "does not begin with"},
		"truncated":              {[][]byte{c[0][:len(c[0])-1]}, "truncated"},
		"second truncated":       {[][]byte{c[0], c[1][:50]}, "file 2 of the chain: backup is truncated"},
		"something after it all": {[][]byte{c[0], []byte("trailing bytes, sixteen or more")}, "file 2 of the chain"},
	} {
		b, err := NewReader(bytes.NewReader(bytes.Join(test.files, nil)))
		if err == nil {
			for b.Next() {
			}
			err = b.Err()
		}
		if !errors.Is(err, kv.ErrInvalidArgument) || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: %v, want %q", name, err, test.want)
		}
	}
}

// A file that is truncated or altered in any bit is rejected.
func TestCorruptFileIsNeverAccepted(t *testing.T) {
	t.Parallel()
	whole := chain(t)[0]
	for n := range whole {
		if _, _, err := read(bytes.NewReader(whole[:n])); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Fatalf("cut to %d of %d bytes: %v", n, len(whole), err)
		}
	}
	for i := 0; i < len(whole)*8; i += long.Size(7, 1) {
		b := bytes.Clone(whole)
		b[i/8] ^= 1 << (i % 8)
		if _, _, err := read(bytes.NewReader(b)); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Fatalf("bit %d of byte %d flipped: %v", i%8, i/8, err)
		}
	}
}

func TestBrokenSourceIsReported(t *testing.T) {
	whole, broken := chain(t)[0], errors.New("connection broke")
	for _, n := range []int{0, 30, len(whole) - 1, len(whole)} {
		if _, _, err := read(io.MultiReader(bytes.NewReader(whole[:n]), iotest.ErrReader(broken))); !errors.Is(err, broken) {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
	var buf bytes.Buffer
	if _, err := Write(&buf, &content{header: header(0, 5), entries: []kv.BackupEntry{put("a", "1", 5)}, err: broken}); !errors.Is(err, broken) {
		t.Errorf("write: %v", err)
	}
	if _, _, err := read(&buf); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("the rest of a broken backup: %v", err)
	}
}

func TestWriterRejectsDisorder(t *testing.T) {
	for name, c := range map[string]content{
		"keys":                  {header: header(0, 9), entries: []kv.BackupEntry{put("b", "", 2), put("a", "", 3)}},
		"a key twice":           {header: header(0, 9), entries: []kv.BackupEntry{put("a", "", 2), put("a", "", 3)}},
		"a deletion":            {header: header(0, 9), entries: []kv.BackupEntry{deletion("a", 2)}},
		"revisions":             {header: header(2, 9), entries: []kv.BackupEntry{put("a", "", 5), put("b", "", 4)}},
		"a revision after all":  {header: header(0, 9), entries: []kv.BackupEntry{put("a", "", 10)}},
		"a revision before all": {header: header(2, 9), entries: []kv.BackupEntry{put("a", "", 2)}},
	} {
		if _, err := Write(io.Discard, &c); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// A frame's length costs memory only as far as its bytes arrive.
func TestFalseLengthCostsNoMemory(t *testing.T) {
	w := &bytes.Buffer{}
	if _, err := framing.NewWriter(w, &framed, appendHeader(nil, header(0, 5))); err != nil {
		t.Fatal(err)
	}
	b := binary.LittleEndian.AppendUint64(w.Bytes(), uint64(framed.MaxFrameBytes))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, _, err := read(bytes.NewReader(append(b, 1, 2, 3)))
	runtime.ReadMemStats(&after)
	if spent := after.TotalAlloc - before.TotalAlloc; err == nil || spent > 1<<20 {
		t.Errorf("spent %d bytes: %v", spent, err)
	}
}

// TestPlainBadgerLoadsTheBody restores a chain with Badger's own DB.Load, after the frame around it was removed.
func TestPlainBadgerLoadsTheBody(t *testing.T) {
	db, err := badger.Open(badger.DefaultOptions(t.TempDir()).WithLogger(dbdir.Logger(slog.New(slog.DiscardHandler), "test")).WithMaxTableSize(1 << 20))
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	want := map[string]string{}
	for _, file := range chain(t) {
		list, _, err := read(bytes.NewReader(file))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range list {
			if delete(want, e.Item.Key); !e.Deleted {
				want[e.Item.Key] = string(appendAttributes(nil, &e)) + string(e.Item.Value)
			}
		}
		// The header's length is at byte 12, and a checksum follows the header. The end marker and the end record have 61 bytes.
		start := framing.PreludeBytes + int(binary.LittleEndian.Uint32(file[12:])) + 4
		if err := db.Load(bytes.NewReader(file[start:len(file)-61]), 4); err != nil {
			t.Fatal(err)
		}
	}
	got := map[string]string{}
	err = db.View(func(txn *badger.Txn) error {
		it := txn.NewIterator(badger.DefaultIteratorOptions)
		defer it.Close()
		for it.Rewind(); it.Valid(); it.Next() {
			v, err := it.Item().ValueCopy(nil)
			if err != nil {
				return err
			}
			got[string(it.Item().Key())] = string(v)
		}
		return nil
	})
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("badger has %q, %v, want %q", got, err, want)
	}
}

// Files of format version 1 can still be read, and new ones are equal to them.
func TestGolden(t *testing.T) {
	for i, b := range chain(t) {
		path := filepath.Join("testdata", fmt.Sprintf("v1-%d.backup", i))
		if *update {
			if err := os.WriteFile(path, b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(path)
		if err != nil || !bytes.Equal(b, want) {
			t.Errorf("%s differs from the output of Write: %v", path, err)
		}
	}
}

func FuzzRead(f *testing.F) {
	c := chain(f)
	for _, b := range c {
		f.Add(b)
	}
	f.Add(bytes.Join(c[:], nil))
	f.Add(c[0][:100])
	f.Fuzz(func(t *testing.T, b []byte) {
		r, err := NewPartReader(bytes.NewReader(b))
		if err != nil {
			return
		}
		list, sum, err := read(bytes.NewReader(b))
		if err != nil {
			return
		}
		if sum.Bytes != uint64(len(b)) || sum.Entries != uint64(len(list)) {
			t.Fatalf("summary %+v of %d bytes with %d entries", sum, len(b), len(list))
		}
		if sum.Files > 1 {
			return
		}
		again, _ := write(t, r.Header(), list...)
		if back, _, err := read(bytes.NewReader(again)); err != nil || !reflect.DeepEqual(back, list) {
			t.Fatalf("accepted content does not survive being written: %v", err)
		}
	})
}

// Nodes send the content type in a header, and in JSON without escaping it.
func TestContentTypesAreChecked(t *testing.T) {
	e := put("a", "1", 5)
	e.Item.ContentType = "text/plain\xff\r\n"
	file, _ := write(t, header(0, 5), e)
	if _, _, err := read(bytes.NewReader(file)); !errors.Is(err, kv.ErrInvalidArgument) {
		t.Errorf("%v, want invalid-argument", err)
	}
}

// A restore continues from the revision of the backup and from the versions of its keys. Neither may overflow.
func TestCountsAreBounded(t *testing.T) {
	e := put("a", "1", 5)
	e.Item.Version = maxCount + 1
	version, _ := write(t, header(0, 5), e)
	revision, _ := write(t, header(0, 1<<64-1))
	for _, file := range [][]byte{version, revision} {
		if _, _, err := read(bytes.NewReader(file)); !errors.Is(err, kv.ErrInvalidArgument) {
			t.Errorf("%v, want invalid-argument", err)
		}
	}
}
