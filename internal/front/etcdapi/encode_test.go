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
	pieces, err := encodeInPieces(m, proto.Size(m))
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
