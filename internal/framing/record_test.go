package framing

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/dgraph-io/badger/v2/pb"
	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

func drawRecord(t *rapid.T) Record {
	r := Record{
		Key:     rapid.SliceOfN(rapid.Byte(), 1, 300).Draw(t, "key"),
		Version: rapid.Uint64Min(1).Draw(t, "version"),
		Deleted: rapid.Bool().Draw(t, "deleted"),
	}
	if n := rapid.SampledFrom([]int{0, 1, 127, 128, 20000}).Draw(t, "value bytes"); n > 0 && !r.Deleted {
		r.Value = bytes.Repeat([]byte{7}, n)
	}
	return r
}

func takeAll(list []byte) (records []Record, err error) {
	for len(list) > 0 {
		var r Record
		if r, list, err = takeRecord(list); err != nil {
			return nil, err
		}
		records = append(records, r)
	}
	return records, nil
}

func appendAll(list []byte, records ...Record) []byte {
	for i := range records {
		list = AppendRecord(list, &records[i])
	}
	return list
}

// TestRecordEncodingMatchesBadger: Badger's protocol-buffer code and this package read and write the same bytes.
func TestRecordEncodingMatchesBadger(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfN(rapid.Custom(drawRecord), 1, 20).Draw(t, "records")
		list := appendAll(nil, want...)
		var theirs pb.KVList
		if err := theirs.Unmarshal(list); err != nil {
			t.Fatal(err)
		}
		size := 0
		for i, kv := range theirs.Kv {
			r := want[i]
			size += recordBytes(&r)
			if !bytes.Equal(kv.Key, r.Key) || !bytes.Equal(kv.Value, r.Value) || kv.Version != r.Version || bytes.Equal(kv.Meta, []byte{1}) != r.Deleted {
				t.Fatalf("record %d: badger reads %+v, wrote %+v", i, kv, r)
			}
		}
		if len(theirs.Kv) != len(want) || size != len(list) {
			t.Fatalf("badger reads %d records of %d; recordBytes adds up to %d of %d", len(theirs.Kv), len(want), size, len(list))
		}
		again, err := theirs.Marshal()
		if err != nil || !bytes.Equal(again, list) {
			t.Fatalf("badger writes the same list differently: %v", err)
		}
		if got, err := takeAll(list); err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("decoded %d records: %v", len(got), err)
		}
	})
}

func FuzzTakeRecord(f *testing.F) {
	f.Add(appendAll(nil, Record{Key: []byte("a"), Version: 1}))
	f.Add(appendAll(nil, Record{Key: []byte("a"), Value: []byte("v"), Version: 300}, Record{Key: []byte("b"), Version: 1, Deleted: true}))
	f.Fuzz(func(t *testing.T, list []byte) {
		records, err := takeAll(list)
		if err == nil && !bytes.Equal(appendAll(nil, records...), list) {
			t.Fatal("accepted bytes that are not the encoding of what they hold")
		}
	})
}
