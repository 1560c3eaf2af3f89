package etcdapi

import (
	"bytes"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// pieceRecorder notes the size of the biggest write.
type pieceRecorder struct {
	all     []byte
	biggest int
}

func (r *pieceRecorder) Write(p []byte) (int, error) {
	r.all, r.biggest = append(r.all, p...), max(r.biggest, len(p))
	return len(p), nil
}

func TestBigResponseIsEncodedInPartsWithTheSameJSON(t *testing.T) {
	t.Parallel()
	small := &mvccpb.KeyValue{Key: []byte("k"), Value: make([]byte, 1000), Version: 2}
	big := &mvccpb.KeyValue{Key: []byte("b"), Value: make([]byte, chunkBytes+1), Lease: -1}
	list := &pb.RangeResponse{Header: &pb.ResponseHeader{}, Kvs: append(slices.Repeat([]*mvccpb.KeyValue{small}, 1000), big), More: true, Count: 7}
	m := &pb.TxnResponse{Header: &pb.ResponseHeader{Revision: 3}, Succeeded: true, Responses: []*pb.ResponseOp{
		{Response: &pb.ResponseOp_ResponseRange{ResponseRange: list}}, {Response: &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{}}},
	}}
	var sent pieceRecorder
	parts, whole := jsonWriter{to: &sent}, jsonWriter{}
	parts.message(m.ProtoReflect())
	whole.whole(m.ProtoReflect())
	if _, err := parts.WriteTo(&sent); err != nil || parts.err != nil || !bytes.Equal(sent.all, whole.Bytes()) {
		t.Errorf("%d bytes in parts differ from %d at once: %v, %v", len(sent.all), whole.Len(), err, parts.err)
	}
	if sent.biggest > 3*chunkBytes {
		t.Errorf("%d of %d bytes were in memory at once", sent.biggest, len(sent.all))
	}
}
