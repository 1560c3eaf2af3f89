package framing

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"reflect"
	"runtime"
	"testing"
	"testing/iotest"

	"pgregory.net/rapid"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/property"
)

var sample = Format{Magic: "SETTTEST", Version: 1, Name: "sample", Code: kv.CodeCorruption, MaxHeaderBytes: 100, MaxFrameBytes: 4 << 20}

func records(n int) []Record {
	var list []Record
	for i := range n {
		list = append(list, Record{Key: fmt.Appendf(nil, "key-%06d", i), Value: bytes.Repeat([]byte{byte(i)}, 1+i%37), Version: 1})
	}
	return list
}

func write(w io.Writer, header []byte, list ...Record) (Summary, error) {
	s, err := NewWriter(w, &sample, header)
	if err != nil {
		return Summary{}, err
	}
	for i := range list {
		if err := s.Add(&list[i]); err != nil {
			return Summary{}, err
		}
	}
	return s.Close()
}

func mustWrite(t testing.TB, header string, list ...Record) ([]byte, Summary) {
	t.Helper()
	var buf bytes.Buffer
	sum, err := write(&buf, []byte(header), list...)
	if err != nil {
		t.Fatal(err)
	}
	return buf.Bytes(), sum
}

// read returns copies of a stream's records. It also rejects bytes after the stream.
func read(r io.Reader) (header []byte, list []Record, sum Summary, err error) {
	br := bufio.NewReader(r)
	s, header, err := NewReader(br, &sample)
	if err != nil {
		return nil, nil, sum, err
	}
	for {
		rec, err := s.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return nil, nil, sum, err
		}
		rec.Key, rec.Value = bytes.Clone(rec.Key), bytes.Clone(rec.Value)
		list = append(list, rec)
	}
	if _, err := br.ReadByte(); err == nil {
		return nil, nil, sum, errors.New("bytes follow")
	}
	return header, list, s.Summary(), nil
}

// largeSizes has values that share a frame, almost fill one, and need one of their own.
var largeSizes = []int{0, 0, 300 << 10, frameTargetBytes - 10, 3 << 20}

func TestStreamRoundTrip(t *testing.T) {
	t.Parallel()
	sizes := long.Size(largeSizes[:1], largeSizes)
	property.Check(t, func(t *rapid.T) {
		header := rapid.SliceOfN(rapid.Byte(), 1, 100).Draw(t, "header")
		var want []Record
		for range rapid.IntRange(0, 8).Draw(t, "records") {
			r := drawRecord(t)
			if n := rapid.SampledFrom(sizes).Draw(t, "bytes"); n > 0 && !r.Deleted {
				r.Value = bytes.Repeat(r.Key[:1], n)
			}
			want = append(want, r)
		}
		roundTrip(t, header, want)
	})
}

func TestLargeRecordsRoundTrip(t *testing.T) {
	want := records(2 * len(largeSizes))
	for i := range want {
		want[i].Value = append(want[i].Value, bytes.Repeat([]byte{byte(i)}, largeSizes[i%len(largeSizes)])...)
	}
	roundTrip(t, []byte("header"), want)
}

func roundTrip(t rapid.TB, header []byte, want []Record) {
	measured, err := write(nil, header, want...)
	if err != nil {
		t.Fatal(err)
	}
	var buf bytes.Buffer
	wrote, err := write(&buf, header, want...)
	if err != nil {
		t.Fatal(err)
	}
	if uint64(buf.Len()) != measured.Bytes || measured.BodyBytes != wrote.BodyBytes || wrote.Bytes != measured.Bytes {
		t.Fatalf("measured %+v, wrote %d bytes, %+v", measured, buf.Len(), wrote)
	}
	h, got, sum, err := read(iotest.HalfReader(bytes.NewReader(buf.Bytes())))
	if err != nil || !bytes.Equal(h, header) || !reflect.DeepEqual(got, want) {
		t.Fatalf("read %d records, wrote %d, or they differ: %v", len(got), len(want), err)
	}
	if sum != wrote {
		t.Fatalf("read %+v, wrote %+v", sum, wrote)
	}
}

// A stream that is truncated, has additional bytes, or is altered in any byte is rejected.
func TestTornStreamIsNeverAccepted(t *testing.T) {
	t.Parallel()
	whole, _ := mustWrite(t, "header", records(long.Size(10, 40))...)
	if _, _, _, err := read(bytes.NewReader(whole)); err != nil {
		t.Fatalf("the whole stream: %v", err)
	}
	mustReject := func(what string, b []byte) {
		t.Helper()
		if _, _, _, err := read(bytes.NewReader(b)); err == nil {
			t.Fatalf("%s was accepted", what)
		}
	}
	for n := range whole {
		mustReject(fmt.Sprintf("a stream cut to %d of %d bytes", n, len(whole)), whole[:n])
	}
	for i := range whole {
		for bit := range 8 {
			b := bytes.Clone(whole)
			b[i] ^= 1 << bit
			mustReject(fmt.Sprintf("bit %d of byte %d flipped", bit, i), b)
		}
	}
	mustReject("one byte more", append(bytes.Clone(whole), 0))
	mustReject("the stream twice", append(bytes.Clone(whole), whole...))

	// Bytes are missing, duplicated or zeroed in the middle.
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	rnd := rand.New(rand.NewPCG(seed, 0))
	for range long.Size(200, 2000) {
		from := rnd.IntN(len(whole))
		to := min(from+1+rnd.IntN(64), len(whole))
		mustReject(fmt.Sprintf("bytes %d to %d lost", from, to), append(bytes.Clone(whole[:from]), whole[to:]...))
		mustReject(fmt.Sprintf("bytes %d to %d duplicated", from, to), append(bytes.Clone(whole[:to]), whole[from:]...))
		zeroed := bytes.Clone(whole)
		clear(zeroed[from:to])
		if !bytes.Equal(zeroed, whole) {
			mustReject(fmt.Sprintf("bytes %d to %d zeroed", from, to), zeroed)
		}
	}
}

// Whole frames are dropped or exchanged before an end record with a valid checksum.
func TestFramesOutOfPlaceAreRejected(t *testing.T) {
	head := Seal(append(sample.Begin(), "header"...))
	var parts [3][]byte
	for i := range parts {
		list := appendAll(nil, records(6)[2*i:2*i+2]...)
		parts[i] = append(binary.LittleEndian.AppendUint64(nil, uint64(len(list))), list...)
	}
	body := bytes.Join(parts[:], nil)
	_, sum := mustWrite(t, "header", records(6)...)
	sum.BodyBytes = uint64(len(body))
	sum.SHA256 = sha256.Sum256(append(bytes.Clone(head), body...))
	end := appendEnd(nil, sum)
	stream := func(order ...int) []byte {
		b := bytes.Clone(head)
		for _, i := range order {
			b = append(b, parts[i]...)
		}
		return append(b, end...)
	}
	if _, _, _, err := read(bytes.NewReader(stream(0, 1, 2))); err != nil {
		t.Fatalf("three frames in order: %v", err)
	}
	for _, order := range [][]int{{1, 2}, {0, 2}, {0, 1}, {0, 2, 1}, {0, 1, 1, 2}, {}} {
		if _, _, _, err := read(bytes.NewReader(stream(order...))); err == nil {
			t.Errorf("frames %v were accepted", order)
		}
	}
	incomplete := stream(0, 1, 2)
	record := incomplete[len(incomplete)-endRecordBytes:]
	record[endRecordBytes-5] = 0
	binary.LittleEndian.PutUint32(record[endRecordBytes-4:], crc32.Checksum(record[:endRecordBytes-4], castagnoli))
	if _, _, _, err := read(bytes.NewReader(incomplete)); err == nil {
		t.Error("a stream that is marked as incomplete was accepted")
	}
}

// An error of the underlying reader is not mistaken for the end of the stream.
func TestReaderErrorIsReported(t *testing.T) {
	whole, _ := mustWrite(t, "header", records(40)...)
	broken := errors.New("connection broke")
	for _, n := range []int{0, 5, 30, 200, len(whole) - 1} {
		if _, _, _, err := read(io.MultiReader(bytes.NewReader(whole[:n]), iotest.ErrReader(broken))); !errors.Is(err, broken) {
			t.Errorf("broken after %d bytes: %v", n, err)
		}
	}
}

// Large lengths in a short stream do not make the reader allocate memory.
func TestFalseLengthsCostNoMemory(t *testing.T) {
	head := Seal(append(sample.Begin(), "header"...))
	over := bytes.Clone(head)
	binary.LittleEndian.PutUint32(over[12:], ^uint32(0))
	for name, b := range map[string][]byte{
		"header over the limit":    over,
		"frame as long as allowed": binary.LittleEndian.AppendUint64(bytes.Clone(head), uint64(sample.MaxFrameBytes)),
		"frame over the limit":     binary.LittleEndian.AppendUint64(bytes.Clone(head), uint64(sample.MaxFrameBytes)+1),
		"frame of 2^63 bytes":      binary.LittleEndian.AppendUint64(bytes.Clone(head), 1<<63),
		"empty frame":              binary.LittleEndian.AppendUint64(bytes.Clone(head), 0),
	} {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, _, _, err := read(bytes.NewReader(b))
			runtime.ReadMemStats(&after)
			if spent := after.TotalAlloc - before.TotalAlloc; err == nil || spent > 1<<20 {
				t.Errorf("spent %d bytes: %v", spent, err)
			}
		})
	}
}

func TestLimitsOfWriter(t *testing.T) {
	if _, err := write(io.Discard, make([]byte, sample.MaxHeaderBytes+1)); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("long header: %v", err)
	}
	if _, err := write(io.Discard, nil, Record{Key: []byte("a"), Value: make([]byte, sample.MaxFrameBytes), Version: 1}); !errors.Is(err, kv.ErrCorruption) {
		t.Errorf("long record: %v", err)
	}
}

// overlapped writes a stream with Overlap. It reuses the memory of the records, as an iterator does.
func overlapped(w io.Writer, list []Record) (Summary, error) {
	s, err := NewWriter(w, &sample, nil)
	if err != nil {
		return Summary{}, err
	}
	defer s.Overlap()()
	var value []byte
	for _, r := range list {
		value = append(value[:0], r.Value...)
		r.Value = value
		if err := s.Add(&r); err != nil {
			return Summary{}, err
		}
	}
	return s.Close()
}

// framesOfAllKinds returns records that make full frames, frames of one big record, and a short last frame.
func framesOfAllKinds() []Record {
	list := records(12)
	for i, kib := range []int{600, 600, 600, 1100, 1100, 600, 600, 1, 1100, 600, 600, 1} {
		list[i].Value = bytes.Repeat([]byte{byte(i)}, kib<<10)
	}
	return list
}

func TestOverlapChangesNoByte(t *testing.T) {
	t.Parallel()
	list := framesOfAllKinds()
	want, wantSum := mustWrite(t, "", list...)
	var got bytes.Buffer
	if sum, err := overlapped(&got, list); err != nil || sum != wantSum || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("%+v, %v; want %+v and equal bytes", sum, err, wantSum)
	}
}

// failingOnce fails one of its writes.
type failingOnce struct{ writes, at int }

func (w *failingOnce) Write(p []byte) (int, error) {
	if w.writes++; w.writes == w.at {
		return 0, io.ErrClosedPipe
	}
	return len(p), nil
}

func TestOverlapEndsAtTheFirstFailedWrite(t *testing.T) {
	t.Parallel()
	list, all := framesOfAllKinds(), &failingOnce{}
	if _, err := overlapped(all, list); err != nil {
		t.Fatal(err)
	}
	for i := range all.writes {
		w := &failingOnce{at: i + 1}
		if _, err := overlapped(w, list); !errors.Is(err, io.ErrClosedPipe) || w.writes != w.at {
			t.Errorf("write %d has failed: %v after %d writes", w.at, err, w.writes)
		}
	}
}
