package snapshot

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"testing/iotest"
	"time"

	"pgregory.net/rapid"

	"github.com/settkv/sett/internal/framing"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/property"
)

// recordList is an exporter with fixed content.
type recordList []engine.Record

func (l recordList) Export(fn func(engine.Record) error) error {
	for _, r := range l {
		if err := fn(r); err != nil {
			return err
		}
	}
	return nil
}

// sampleLabel is the label of the golden files.
func sampleLabel() Label {
	return Label{
		Index: 42, Term: 7, Configuration: []byte{1, 2, 3}, ConfigurationIndex: 40, Applied: 41, Revision: 1000,
		State: []byte("small state"), ClusterID: "c-1", ServerID: "s-1", Time: time.Unix(1700000000, 123456789).UTC(),
	}
}

func sampleRecords(n int) recordList {
	var list recordList
	for i := range n {
		list = append(list, engine.Record{Key: fmt.Appendf(nil, "key-%06d", i), Value: bytes.Repeat([]byte{byte(i)}, i%37)})
	}
	return list
}

// Summary describes a stream that was written or read to its end.
type Summary struct {
	Header Header
	framing.Summary
}

func mustStream(t testing.TB, h Header, src exporter) ([]byte, Summary) {
	t.Helper()
	var buf bytes.Buffer
	sum, err := WriteStream(&buf, h, src)
	if err != nil {
		t.Fatalf("write stream: %v", err)
	}
	return buf.Bytes(), Summary{Header: h, Summary: sum}
}

// readRecords reads and verifies a stream as an install does, and returns copies of its records.
func readRecords(r io.Reader) (recordList, Summary, error) {
	d, err := newDecoder(r)
	if err != nil {
		return nil, Summary{}, err
	}
	var list recordList
	for {
		rec, err := d.next()
		if errors.Is(err, io.EOF) {
			return list, Summary{Header: d.header, Summary: d.stream.Summary()}, nil
		}
		if err != nil {
			return nil, Summary{}, err
		}
		list = append(list, cloneRecord(rec))
	}
}

func cloneRecord(r engine.Record) engine.Record {
	r.Key = bytes.Clone(r.Key)
	if r.Value = bytes.Clone(r.Value); len(r.Value) == 0 {
		r.Value = nil
	}
	return r
}

// drawRecords returns random records that an export may contain.
func drawRecords(t *rapid.T) recordList {
	keys := rapid.SliceOfNDistinct(rapid.SliceOfN(rapid.Byte(), 1, 20), 0, 15, func(b []byte) string { return string(b) }).Draw(t, "keys")
	var list recordList
	for _, k := range sortedBytes(keys) {
		n := rapid.SampledFrom([]int{0, 1, 100, 1000, 64 << 10, 300 << 10}).Draw(t, "value bytes")
		list = append(list, cloneRecord(engine.Record{Key: k, Value: bytes.Repeat([]byte{k[0]}, n)}))
	}
	return list
}

func TestStreamRoundTrip(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		h := Header{Label: Label{
			Index: rapid.Uint64().Draw(t, "index"), Term: rapid.Uint64().Draw(t, "term"),
			Revision: rapid.Uint64Range(10, 1<<40).Draw(t, "revision"), State: rapid.SliceOfN(rapid.Byte(), 1, 50).Draw(t, "state"),
			Configuration: []byte("c"), ClusterID: rapid.String().Draw(t, "cluster"),
		}}
		want := drawRecords(t)
		size, err := measureStream(h, want)
		if err != nil {
			t.Fatal(err)
		}
		h.Size = size
		var buf bytes.Buffer
		wrote, err := WriteStream(&buf, h, want)
		if err != nil {
			t.Fatal(err)
		}
		if uint64(buf.Len()) != size || wrote.Bytes != size {
			t.Fatalf("measured %d bytes, wrote %d, summary says %d", size, buf.Len(), wrote.Bytes)
		}
		got, read, err := readRecords(iotest.HalfReader(bytes.NewReader(buf.Bytes())))
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("read %d records, wrote %d, or they differ", len(got), len(want))
		}
		if !reflect.DeepEqual(read.Summary, wrote) {
			t.Fatalf("summaries differ: read %+v, wrote %+v", read, wrote)
		}
		if !reflect.DeepEqual(read.Header, h) {
			t.Fatalf("header: %+v", read.Header)
		}
	})
}

// frameStream writes a stream without the checks of WriteStream.
func frameStream(t testing.TB, h Header, records ...framing.Record) []byte {
	t.Helper()
	header, err := appendLabel(binary.LittleEndian.AppendUint64(nil, h.Size), h.Label)
	if err != nil {
		t.Fatal(err)
	}
	var buf bytes.Buffer
	w, err := framing.NewWriter(&buf, &streamFormat, header)
	for i := range records {
		err = errors.Join(err, w.Add(&records[i]))
	}
	if _, cerr := w.Close(); err != nil || cerr != nil {
		t.Fatal(err, cerr)
	}
	return buf.Bytes()
}

// Both the writer and the reader of a stream reject records that are invalid or out of order.
func TestStreamRejectsWrongContent(t *testing.T) {
	h := Header{Label: sampleLabel()}
	for name, keys := range map[string][]string{
		"keys out of order": {"b", "a"}, "key twice": {"a", "a"}, "a key that is not before": {"a\x00", "a"},
	} {
		var list recordList
		var records []framing.Record
		for _, k := range keys {
			list = append(list, engine.Record{Key: []byte(k)})
			records = append(records, framing.Record{Key: []byte(k), Version: 1})
		}
		if _, err := WriteStream(io.Discard, h, list); !errors.Is(err, kv.ErrCorruption) {
			t.Errorf("%s: write: %v, want corruption", name, err)
		}
		if _, _, err := readRecords(bytes.NewReader(frameStream(t, h, records...))); !errors.Is(err, kv.ErrCorruption) {
			t.Errorf("%s: read: %v, want corruption", name, err)
		}
	}
	wrongSize := h
	wrongSize.Size = 1000
	good := framing.Record{Key: []byte("a"), Version: 1}
	for name, b := range map[string][]byte{
		"a deletion":      frameStream(t, h, framing.Record{Key: []byte("a"), Version: 1, Deleted: true}),
		"another version": frameStream(t, h, framing.Record{Key: []byte("a"), Version: 2}),
		"a wrong size":    frameStream(t, wrongSize, good),
		"one byte more":   append(frameStream(t, h, good), 0),
		"a second stream": append(frameStream(t, h, good), frameStream(t, h, good)...),
	} {
		if _, _, err := readRecords(bytes.NewReader(b)); !errors.Is(err, kv.ErrCorruption) {
			t.Errorf("%s: %v, want corruption", name, err)
		}
	}
}

// failingWriter accepts n bytes and then always fails. late counts the bytes that it is given after that.
type failingWriter struct {
	n    int
	err  error
	late int
}

func (w *failingWriter) Write(p []byte) (int, error) {
	if w.n < len(p) {
		n := w.n
		w.n = 0
		w.late += len(p) - n
		return n, w.err
	}
	w.n -= len(p)
	return len(p), nil
}

// The formats of version 1 have not changed.
func TestStreamGolden(t *testing.T) {
	h := Header{Label: sampleLabel()}
	list := recordList{
		{Key: []byte("dkey"), Value: []byte("value")},
		{Key: []byte("empty")},
	}
	size, err := measureStream(h, list)
	if err != nil {
		t.Fatal(err)
	}
	h.Size = size
	got, sum := mustStream(t, h, list)
	golden(t, "stream-v1.snap", got)
	f, err := os.Open(filepath.Join("testdata", "stream-v1.snap"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	back, read, err := readRecords(f)
	if err != nil || !reflect.DeepEqual(read, sum) || !reflect.DeepEqual(back, list) {
		t.Errorf("golden stream reads as %+v %v, %v", read, back, err)
	}
}

func TestUnknownStreamVersion(t *testing.T) {
	whole, _ := mustStream(t, Header{Label: sampleLabel()}, recordList{})
	whole[8] = 2
	if _, err := newDecoder(bytes.NewReader(whole)); !errors.Is(err, kv.ErrUnknownVersion) || errors.Is(err, kv.ErrCorruption) {
		t.Errorf("version 2: %v, want unknown version", err)
	}
}

func FuzzStreamRead(f *testing.F) {
	h := Header{Label: sampleLabel()}
	whole, _ := mustStream(f, h, sampleRecords(5))
	empty, sum := mustStream(f, h, recordList{})
	head := empty[:sum.Bytes-sum.BodyBytes-61] // without the end marker and the end record
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add(whole[len(head):])
	f.Add(empty)
	f.Add(enclose(f, h, frameOf(f, backupKV("a", 2), backupKV("a", 1), backupKV("b", 1))))
	f.Add([]byte(streamFormat.Magic))
	f.Fuzz(func(t *testing.T, b []byte) {
		// Use the input as a whole stream, and as the body after a valid header.
		for _, in := range [][]byte{b, append(bytes.Clone(head), b...)} {
			list, sum, err := readRecords(bytes.NewReader(in))
			if err != nil {
				continue
			}
			if uint64(len(in)) != sum.Bytes || sum.Keys < uint64(len(list)) {
				t.Fatalf("summary %+v of %d bytes, %d records", sum, len(in), len(list))
			}
			again, wrote := mustStream(t, sum.Header, list)
			back, _, err := readRecords(bytes.NewReader(again))
			if err != nil || wrote.Keys != uint64(len(list)) || !reflect.DeepEqual(back, list) {
				t.Fatalf("accepted content doesn't survive being written: %v", err)
			}
		}
	})
}
