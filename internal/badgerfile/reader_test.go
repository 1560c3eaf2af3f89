package badgerfile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/dgraph-io/badger/v2/pb"
	"pgregory.net/rapid"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/property"
)

func framed(body []byte) []byte {
	return append(binary.LittleEndian.AppendUint64(nil, uint64(len(body))), body...)
}

func frameWith(records ...*pb.KV) []byte {
	body, _ := (&pb.KVList{Kv: records}).Marshal()
	return framed(body)
}

// merged describes the newest version of each key in file. size is as for Index.Add.
func merged(file []byte, size int) (keys []string, _ error) {
	var x Index
	if err := x.Add(bytes.NewReader(file), int64(size), bytes.NewReader(file), func(*Record) {}); err != nil {
		return nil, err
	}
	m := x.Merge()
	for m.Next() {
		value, err := m.Value()
		if err != nil {
			return nil, err
		}
		r := m.Newest
		keys = append(keys, fmt.Sprint(r.Key, string(value), r.Version, r.ExpiresAt, r.UserMeta, r.meta))
	}
	return keys, m.Err()
}

// mergedByBadger is like merged, with Badger's decoder and a map. The frames must be whole.
func mergedByBadger(file []byte) (keys []string, _ error) {
	newest := map[string]*pb.KV{}
	for len(file) > 0 {
		end := 8 + binary.LittleEndian.Uint64(file)
		var list pb.KVList
		if err := list.Unmarshal(file[8:end]); err != nil {
			return nil, err
		}
		for _, r := range list.Kv {
			if len(r.Key) > 0 && r.Version >= newest[string(r.Key)].GetVersion() {
				newest[string(r.Key)] = r
			}
		}
		file = file[end:]
	}
	for _, key := range slices.Sorted(maps.Keys(newest)) {
		r := newest[key]
		userMeta, meta := append(r.UserMeta, 0)[0], append(r.Meta, 0)[0]
		keys = append(keys, fmt.Sprint(r.Key, string(r.Value), r.Version, r.ExpiresAt, userMeta, meta))
	}
	return keys, nil
}

func TestNewestVersionCountsInAnyOrder(t *testing.T) {
	record := rapid.Custom(func(t *rapid.T) *pb.KV {
		size := rapid.SampledFrom([]int{0, 1, 2, 200, scanBufferBytes - 30, scanBufferBytes}).Draw(t, "size")
		fill := []byte{rapid.Byte().Draw(t, "fill")}
		return &pb.KV{
			Key:     rapid.SliceOfN(rapid.ByteMax(2), 1, 2).Draw(t, "key"),
			Version: rapid.Uint64Max(4).Draw(t, "version"), ExpiresAt: rapid.Uint64().Draw(t, "expiry"),
			Value: bytes.Repeat(fill, size), UserMeta: fill, Meta: []byte{^fill[0]}, StreamId: 7,
		}
	})
	property.Check(t, func(t *rapid.T) {
		var file []byte
		for range 4 {
			var records []*pb.KV
			for i := range rapid.IntRange(0, 6).Draw(t, "records") {
				records = append(records, record.Draw(t, fmt.Sprint(i)), &pb.KV{StreamDone: true})
			}
			file = append(file, frameWith(records...)...)
		}
		want, _ := mergedByBadger(file)
		got, err := merged(file, len(file))
		if err != nil || !slices.Equal(got, want) {
			t.Fatalf("got %.40q, %v; want %.40q", got, err, want)
		}
	})
}

func TestEveryCutOfAnExportIsDetected(t *testing.T) {
	var file bytes.Buffer
	w := NewWriter(&file)
	check.Must(t, w.Add(&kv.Item{Key: "a", Value: []byte("1"), ModRevision: 2}))
	check.Must(t, w.Add(&kv.Item{Key: "b", ModRevision: 3}))
	_, err := w.Finish()
	check.Must(t, err)
	for cut := 1; cut <= file.Len(); cut++ {
		for _, size := range []int{cut, -1} {
			_, err := merged(file.Bytes()[:cut], size)
			if errors.Is(err, ErrTruncated) != (cut < file.Len()) {
				t.Errorf("%d of %d bytes, size %d: %v", cut, file.Len(), size, err)
			}
		}
	}
}

func TestCorruptFileNamesTheCause(t *testing.T) {
	good := frameWith(&pb.KV{Key: []byte("k"), Version: 1})
	for want, tail := range map[string][]byte{
		"a frame claims 18446744073709551615": bytes.Repeat([]byte{0xff}, 8),
		"zeros in place of frames":            make([]byte, 4096),
		"a field claims 127":                  framed([]byte{0x0a, 0x7f}),
		"a number has no end":                 framed([]byte{0x0a, 0x80}),
		"no record begins":                    framed([]byte{0, 0}),
		"has no key":                          frameWith(&pb.KV{Version: 1}),
		"a key claims":                        frameWith(&pb.KV{Key: make([]byte, maxKeyLength+1)}),
		"far less ordered":                    bytes.Repeat(good, maxRunsBytes/runBytes),
	} {
		_, err := merged(slices.Concat(good, tail), -1)
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestBeginsIgnoresWhatTheLengthLooksLike(t *testing.T) {
	const record = "\x0a\x05\x0a\x01k\x20\x01"
	zeros := string(make([]byte, 8))
	cases := map[string]bool{
		"": false, `{"key":1` + record: false, "\xff\xfe[\x00\n\x00\n\x00\n\x00\n\x00": false, zeros + zeros: false,
		zeros + string(framed([]byte(record))): true, string(framed([]byte(markLast))): true,
	}
	for _, length := range []string{`{"`, "[", " ", "\n", "\xff\xfe", "\x1f\x8b\x08", strings.Repeat("\xff", 8)} {
		cases[(length + zeros)[:8]+record] = true
	}
	for head, want := range cases {
		if got := Begins(bufio.NewReader(strings.NewReader(head))); got != want {
			t.Errorf("Begins(%q) = %v", head, got)
		}
	}
}

func FuzzReadBackup(f *testing.F) {
	put := &pb.KV{Key: []byte("k"), Value: []byte("v"), UserMeta: []byte{7}, Version: 2, ExpiresAt: 1 << 32, StreamId: 1}
	deleted := &pb.KV{Key: []byte("k"), Version: 3, Meta: []byte{deletedBit}}
	f.Add(slices.Concat(frameWith(put, &pb.KV{StreamDone: true}), frameWith(), frameWith(deleted, put)))
	f.Add(slices.Concat(framed([]byte(markMore)), frameWith(put), framed([]byte(markLast))))
	f.Fuzz(func(t *testing.T, file []byte) {
		Begins(bufio.NewReader(bytes.NewReader(file)))
		got, err := merged(file, len(file))
		_, pipeErr := merged(file, -1)
		if (err == nil) != (pipeErr == nil) {
			t.Fatalf("a file gives %v, and a pipe %v", err, pipeErr)
		}
		if err != nil {
			return
		}
		want, err := mergedByBadger(file)
		if err == nil && !slices.Equal(got, want) {
			t.Fatalf("got %q, want %q", got, want)
		}
	})
}
