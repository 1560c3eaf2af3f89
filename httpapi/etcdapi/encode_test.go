package etcdapi

import (
	"bytes"
	"fmt"
	"runtime"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/settkv/sett/test/property"
)

// bigResponse returns a response with 1000 small values and the value big.
func bigResponse(big []byte) (*pb.TxnResponse, *pb.RangeResponse) {
	list := &pb.RangeResponse{Header: &pb.ResponseHeader{}, More: true, Count: 7}
	for i := range 1000 {
		list.Kvs = append(list.Kvs, &mvccpb.KeyValue{Key: fmt.Append(nil, i), Value: make([]byte, i%3*1000), CreateRevision: int64(i), ModRevision: 1 << 40, Version: 2, Lease: int64(1 - i%3)})
	}
	list.Kvs = append(list.Kvs, &mvccpb.KeyValue{Key: []byte("b"), Value: big, Lease: -1})
	return &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 3}, Succeeded: true, Responses: []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponseRange{ResponseRange: list}},
		{Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{}}},
	}}, list
}

func TestPiecesOfAResponseTakeThePlaceOfItsMessage(t *testing.T) {
	big := bytes.Repeat([]byte("0123456"), 2<<20)
	m, list := bigResponse(big)
	want, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	pieces, err := new(pieceEncoder).finish(m)
	runtime.ReadMemStats(&after)
	if got := slices.Concat(pieces...); err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes in pieces differ from %d at once: %v", len(got), len(want), err)
	}
	if n := after.TotalAlloc - before.TotalAlloc; n > uint64(len(big))/2 {
		t.Errorf("%d bytes were allocated for a value of %d", n, len(big))
	}
	if slices.ContainsFunc(list.Kvs, func(kv *mvccpb.KeyValue) bool { return kv.GetValue() != nil }) {
		t.Error("the message keeps values that were copied")
	}
}

func TestEventsInPiecesEqualTheirProtocolBuffers(t *testing.T) {
	lengths := rapid.SampledFrom([]int{0, 1, 127, 128, copiedBytes, copiedBytes + 1, pieceBytes + 1})
	keyValues := rapid.Custom(func(t *rapid.T) *mvccpb.KeyValue {
		n := rapid.SliceOfN(rapid.Int64(), 4, 4).Draw(t, "numbers")
		return &mvccpb.KeyValue{CreateRevision: n[0], ModRevision: n[1], Version: n[2], Lease: n[3]}
	})
	property.Check(t, func(t *rapid.T) {
		m := &pb.WatchResponse{WatchId: 3, Fragment: true}
		for i, v := range rapid.SliceOfN(keyValues, 0, 6).Draw(t, "events") {
			v.Key, v.Value = make([]byte, i*100), bytes.Repeat([]byte{byte(i)}, lengths.Draw(t, "length"))
			m.Events = append(m.Events, &mvccpb.Event{Kv: v, PrevKv: v}, &mvccpb.Event{Type: mvccpb.Event_DELETE, Kv: v})
		}
		want, _ := proto.Marshal(m)
		pieces, err := new(pieceEncoder).finish(m)
		if got := slices.Concat(pieces...); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes in pieces differ from %d at once: %v", len(got), len(want), err)
		}
	})
}

// Without the reports, a slow client would look like one that has stalled.
func TestResponseOfManyValuesReportsItsProgress(t *testing.T) {
	value := make([]byte, 1000)
	var e pieceEncoder
	for range 1000 {
		e.keyValue(kvsField, &mvccpb.KeyValue{Key: []byte("k"), Value: value})
	}
	pieces, err := e.finish(&pb.RangeResponse{Count: 1000})
	if err != nil || &pieces[1][0] != &value[0] {
		t.Fatalf("the first value was copied, or: %v", err)
	}
	data, written := reportingBuffers(pieces)
	silent := 0
	for _, b := range data {
		silent += b.Len()
		if silent > pieceBytes {
			t.Fatalf("%d bytes were written without a report", silent)
		}
		reports := len(written)
		b.Free()
		if len(written) > reports {
			silent = 0
		}
	}
	if silent > 0 || len(written) != cap(written) {
		t.Errorf("%d of %d reports came, the last one %d bytes before the end", len(written), cap(written), silent)
	}
}
