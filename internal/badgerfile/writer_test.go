package badgerfile_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v2"

	"github.com/settkv/sett/internal/badgerfile"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
	"github.com/settkv/sett/test/check"
)

func export(t *testing.T, out io.Writer, items ...kv.Item) badgerfile.Summary {
	t.Helper()
	w := badgerfile.NewWriter(out)
	w.RequiresTokens = true // Badger must ignore that mark too
	for i, item := range items {
		item.ModRevision = kv.Revision(i + 1)
		check.Must(t, w.Add(&item))
	}
	summary, err := w.Finish()
	check.Must(t, err)
	return summary
}

func loadIntoBadger(t *testing.T, file []byte) *badger.DB {
	t.Helper()
	db, err := badger.Open(badger.DefaultOptions(t.TempDir()).WithLogger(nil).WithMaxTableSize(4 << 20))
	check.Must(t, err)
	t.Cleanup(func() { db.Close() })
	check.Must(t, db.Load(bytes.NewReader(file), 4))
	return db
}

func TestBadgerLoadsAnExport(t *testing.T) {
	const second = 1 << 33
	cases := []struct {
		kv.Item
		userMeta  byte
		expiresAt uint64
	}{
		{Item: kv.Item{Key: "\x00\xff", Value: []byte("\xff\x00")}},
		{Item: kv.Item{Key: "big", Value: bytes.Repeat([]byte("big"), 1<<20)}},
		{Item: kv.Item{Key: "empty", ContentType: badgerfile.ContentType(255)}, userMeta: 255},
		{Item: kv.Item{Key: "exact", ExpiresAt: time.Unix(second, 0)}, expiresAt: second},
		{Item: kv.Item{Key: "rounded", ExpiresAt: time.Unix(second, 1e6)}, expiresAt: second + 1},
		{Item: kv.Item{Key: strings.Repeat("z", kv.MaxKeyBytesBound), Value: []byte("longest")}},
	}
	var items []kv.Item
	for _, c := range cases {
		items = append(items, c.Item)
	}
	var file bytes.Buffer
	summary := export(t, &file, items...)
	if summary.Keys != uint64(len(items)) || summary.Bytes != int64(file.Len()) || summary.Notes != nil {
		t.Errorf("the summary of %d bytes is %+v", file.Len(), summary)
	}
	txn := loadIntoBadger(t, file.Bytes()).NewTransaction(true)
	defer txn.Discard()
	for i, want := range cases {
		got, err := txn.Get([]byte(want.Key))
		check.Must(t, err)
		value, err := got.ValueCopy(nil)
		check.Must(t, err, txn.Delete([]byte(want.Key))) // only a write checks the length of a key
		if !bytes.Equal(value, want.Value) || got.UserMeta() != want.userMeta || got.ExpiresAt() != want.expiresAt ||
			got.Version() != uint64(i+1) {
			t.Errorf("%.20q is %.20q, with metadata %d, expiry %d and version %d",
				want.Key, value, got.UserMeta(), got.ExpiresAt(), got.Version())
		}
	}
}

func TestExportReportsWhatBadgerCannotHold(t *testing.T) {
	var file bytes.Buffer
	summary := export(t, &file,
		kv.Item{Key: "!badger"},
		kv.Item{Key: "a", Lease: 1},
		kv.Item{Key: "b", ContentType: "application/octet-stream"},
		kv.Item{Key: strings.Repeat("c", 1000), ContentType: "text/plain; badger-meta=7"},
		kv.Item{Key: "d", ContentType: "application/octet-stream; badger-meta=256"},
	)
	want := []string{`2, such as "` + strings.Repeat("c", 64) + `"`}
	if summary.Keys != 5 || !slices.EqualFunc(summary.Notes, want, strings.HasSuffix) {
		t.Errorf("%d keys, with the notes %q", summary.Keys, summary.Notes)
	}
}

func TestExportLeavesOutAClaimThatWouldNeverEnd(t *testing.T) {
	var file bytes.Buffer
	summary := export(t, &file, kv.Item{Key: kv.ClaimKey("l_held", 1), Lease: 1},
		kv.Item{Key: "q/_held/a", Lease: 1, ContentType: jobkey.ClaimType})
	if bytes.Contains(file.Bytes(), []byte("_held")) || len(summary.Notes) != 1 {
		t.Errorf("the file is %q, with the notes %q", file.Bytes(), summary.Notes)
	}
}

// writeEnds records the length of a file after each write.
type writeEnds struct {
	bytes.Buffer
	ends []int
}

func (w *writeEnds) Write(p []byte) (int, error) {
	w.ends = append(w.ends, w.Len()+len(p))
	return w.Buffer.Write(p)
}

func severalFrames() (items []kv.Item) {
	for i := range 3000 {
		items = append(items, kv.Item{Key: fmt.Sprintf("%04d", i), Value: make([]byte, i)})
	}
	return items
}

func TestOnlyTheLastWriteEndsAFrame(t *testing.T) {
	var file writeEnds
	export(t, &file, severalFrames()...)
	for end := 0; end != file.Len(); {
		if slices.Contains(file.ends, end) {
			t.Errorf("an export that fails after %d bytes looks complete", end)
		}
		length := int(binary.LittleEndian.Uint64(file.Bytes()[end:]))
		if length > 1<<20+4000 {
			t.Fatalf("the frame at %d has %d bytes", end, length)
		}
		end += 8 + length
	}
}

func TestWriterKeepsItsError(t *testing.T) {
	r, closed := io.Pipe()
	r.Close()
	w := badgerfile.NewWriter(closed)
	first := w.Add(&kv.Item{Key: "a", ModRevision: 1})
	_, last := w.Finish()
	if !errors.Is(first, io.ErrClosedPipe) || !errors.Is(last, io.ErrClosedPipe) {
		t.Errorf("Add returned %v, and Finish %v", first, last)
	}
}
