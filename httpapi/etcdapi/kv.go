package etcdapi

import (
	"context"
	"errors"
	"math"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
)

// kvService implements pb.KVServer.
type kvService struct {
	pb.UnsafeKVServer
	*Server
}

func (s kvService) Put(ctx context.Context, r *pb.PutRequest) (*pb.PutResponse, error) {
	op, err := putOp(r)
	if err != nil {
		return nil, err
	}
	res, err := s.execute(ctx, r, kv.Txn{Then: []kv.Op{op}}, false)
	if err != nil {
		return nil, err
	}
	return &pb.PutResponse{Header: s.header(res.Revision), PrevKv: keyValue(res.Ops[0].Previous)}, nil
}

func (s kvService) DeleteRange(ctx context.Context, r *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	op, err := s.translator().deleteOp(r)
	if err != nil {
		return nil, err
	}
	res, err := s.execute(ctx, r, kv.Txn{Then: []kv.Op{op}}, false)
	if err != nil {
		return nil, err
	}
	return deleteResponse(s.header(res.Revision), &res.Ops[0]), nil
}

func (s kvService) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	tr := s.translator()
	t, err := tr.txn(r)
	if err != nil {
		return nil, err
	}
	if limit := s.cfg.Options.Limits.TxnOps; limit > 0 && !fitsOps(r, limit) {
		return nil, rpctypes.ErrGRPCTooManyOps
	}
	if _, ok := writesOf(t); !ok {
		return nil, rpctypes.ErrGRPCDuplicateKey
	}
	res, err := s.execute(ctx, r, *t, tr.serializable && !tr.linearizable)
	if err != nil {
		return nil, err
	}
	h := partHeaders{before: &pb.ResponseHeader{Revision: int64(res.Revision)}}
	return h.txnResponse(s.header(res.Revision), r, &res), nil
}

// Compact lets each node remove the history afterwards, also if the request is physical.
func (s kvService) Compact(ctx context.Context, r *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	if r.Revision < 0 {
		return nil, rpctypes.ErrGRPCCompacted
	}
	c := callOf(ctx)
	if _, err := c.Session.CompactOnce(ctx, kv.Revision(r.Revision)); err != nil {
		return nil, err
	}
	return &pb.CompactionResponse{Header: s.header(c.Revision)}, nil
}

// execute executes t, which is the translation of r, as a read if it is one.
func (s kvService) execute(ctx context.Context, r proto.Message, t kv.Txn, serializable bool) (kv.TxnResult, error) {
	if !serializable && s.awaitsPromotion() {
		return kv.TxnResult{}, rpctypes.ErrGRPCNotSupportedForLearner
	}
	if !t.ReadOnly() {
		return s.write(ctx, r, t)
	}
	session := callOf(ctx).Session
	exchangeOf(ctx).readOnly = true
	return readAs(serializable, func(o kv.ReadOptions) (kv.TxnResult, error) { return session.View(ctx, t, o) })
}

// readAs calls read with etcd's consistency. A node rejects stale reads from its start until it has caught up. A serializable
// read waits for that instead.
func readAs[T any](serializable bool, read func(kv.ReadOptions) (T, error)) (T, error) {
	if serializable {
		if v, err := read(kv.ReadOptions{Consistency: kv.Stale}); !errors.Is(err, kv.ErrNotReady) {
			return v, err
		}
	}
	return read(kv.ReadOptions{})
}

// chunkBytes is the size at which RangeStream sends a message. It fits the buffers that the gate admits for a stream.
const chunkBytes = 64 << 10

// firstChunkKeys bounds the first message of RangeStream, as in etcd, so that the client can begin early.
const firstChunkKeys = 10

func (s kvService) Range(ctx context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	return s.read(ctx, r, nil)
}

// RangeStream has the header, the count and more only in its last message.
func (s kvService) RangeStream(r *pb.RangeRequest, st pb.KV_RangeStreamServer) error {
	send := func(resp *pb.RangeResponse) error { return st.Send(&pb.RangeStreamResponse{RangeResponse: resp}) }
	last, err := s.read(st.Context(), r, send)
	if err != nil {
		return err
	}
	return send(last)
}

// read executes r in the cheapest way. If send is not nil, read may pass the first keys to it instead of returning them.
func (s kvService) read(ctx context.Context, r *pb.RangeRequest, send func(*pb.RangeResponse) error) (*pb.RangeResponse, error) {
	op, err := s.translator().rangeOp(r)
	switch {
	case err != nil:
		return nil, err
	case !r.Serializable && s.awaitsPromotion():
		return nil, rpctypes.ErrGRPCNotSupportedForLearner
	case op.Kind == kv.OpGet:
		return s.get(ctx, r, op.Key)
	case r.CountOnly || r.SortTarget == pb.RangeRequest_KEY && !filtered(r):
		return s.list(ctx, r, kv.Scan{Range: op.Range, KeysOnly: op.KeysOnly, Reverse: op.Reverse}, send)
	}
	res, err := s.execute(ctx, r, kv.Txn{Then: []kv.Op{op}}, r.Serializable)
	if err != nil {
		return nil, err
	}
	return rangeResponse(s.header(res.Revision), r, &res.Ops[0]), nil
}

func (s kvService) get(ctx context.Context, r *pb.RangeRequest, key string) (*pb.RangeResponse, error) {
	c := callOf(ctx)
	it, err := readAs(r.Serializable, func(o kv.ReadOptions) (kv.Item, error) { return c.Session.Get(ctx, key, o) })
	var res kv.OpResult
	if err == nil {
		res.Item = &it
	} else if !errors.Is(err, kv.ErrNotFound) {
		return nil, err
	}
	return rangeResponse(s.header(c.Revision), r, &res), nil
}

// list reads a range in the order of its keys.
func (s kvService) list(ctx context.Context, r *pb.RangeRequest, q kv.Scan, send func(*pb.RangeResponse) error) (*pb.RangeResponse, error) {
	l, err := readAs(r.Serializable, func(o kv.ReadOptions) (request.Listing, error) {
		o.Revision = revisionOf(r.Revision)
		return callOf(ctx).Session.List(ctx, q, o, send != nil)
	})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	resp := &pb.RangeResponse{Header: s.header(l.Newest())}
	add := func(it *kv.Item) { resp.Kvs = append(resp.Kvs, rangeValue(r, it)) }
	if g, ok := exchangeOf(ctx).ServerStream.(*grpcStream); ok && send == nil && !r.CountOnly {
		add = beginList(&g.begun, r, resp)
	}
	var n int64
	for size := 0; !r.CountOnly && (r.Limit <= 0 || n < r.Limit); n++ {
		if !l.Next() {
			resp.Count = n
			return resp, l.Err()
		}
		it := &l.Entry().Item
		add(it)
		if size += len(it.Key) + len(it.Value) + keyValueBytes; size < chunkBytes && n+1 != firstChunkKeys {
			continue
		}
		if err = ctx.Err(); err == nil && send != nil {
			err, resp.Kvs = send(&pb.RangeResponse{Kvs: resp.Kvs}), nil
		}
		size = 0
		if err != nil {
			return nil, err
		}
	}
	count, err := l.Count(ctx)
	resp.Count, resp.More = int64(count), !r.CountOnly && int64(count) > n
	return resp, err
}

// beginList moves the header of resp to e. add encodes an item there, which saves a message for each key.
func beginList(e *pieceEncoder, r *pb.RangeRequest, resp *pb.RangeResponse) (add func(*kv.Item)) {
	e.whole(resp.ProtoReflect(), proto.Size(resp))
	resp.Header = nil
	var v mvccpb.KeyValue
	return func(it *kv.Item) {
		setKeyValue(&v, it)
		if r.KeysOnly {
			v.Lease = 0 // see rangeValue
		}
		e.keyValue(kvsField, &v)
	}
}

// keyValueBytes is the memory of a mvccpb.KeyValue without its key and its value.
const keyValueBytes = 128

// revisionOf converts a revision or a lower bound of a request. A negative one means none, like 0.
func revisionOf(n int64) kv.Revision { return kv.Revision(max(n, 0)) }

func filtered(r *pb.RangeRequest) bool {
	return r.MinModRevision|r.MaxModRevision|r.MinCreateRevision|r.MaxCreateRevision != 0
}

func (tr *translator) rangeOp(r *pb.RangeRequest) (kv.Op, error) {
	sortBy := [...]kv.SortTarget{
		pb.RangeRequest_KEY: kv.SortKey, pb.RangeRequest_VERSION: kv.SortVersion, pb.RangeRequest_CREATE: kv.SortCreateRevision,
		pb.RangeRequest_MOD: kv.SortModRevision, pb.RangeRequest_VALUE: kv.SortValue,
	}
	switch {
	case len(r.GetKey()) == 0:
		return kv.Op{}, rpctypes.ErrGRPCEmptyKey
	case uint(r.SortTarget) >= uint(len(sortBy)) || uint(r.SortOrder) > uint(pb.RangeRequest_DESCEND):
		return kv.Op{}, rpctypes.ErrGRPCInvalidSortOption
	}
	tr.serializable, tr.linearizable = tr.serializable || r.Serializable, tr.linearizable || !r.Serializable
	keys, single := tr.keys(r.Key, r.RangeEnd)
	if single && r.Revision <= 0 && !r.KeysOnly && !r.CountOnly && !filtered(r) {
		return kv.Op{Kind: kv.OpGet, Key: keys.Start}, nil
	}
	q := &kv.Query{
		Revision: revisionOf(r.Revision), SortBy: sortBy[r.SortTarget], Count: true, CountOnly: r.CountOnly,
		MinModRevision: revisionOf(r.MinModRevision), MaxModRevision: revisionOf(r.MaxModRevision),
		MinCreateRevision: revisionOf(r.MinCreateRevision), MaxCreateRevision: revisionOf(r.MaxCreateRevision),
	}
	if r.MaxModRevision < 0 || r.MaxCreateRevision < 0 {
		q.MinModRevision, q.MaxModRevision = 2, 1 // no key passes
	}
	limit := int(min(max(r.Limit, 0), math.MaxInt32))
	return kv.Op{Kind: kv.OpRange, Range: keys, Limit: limit, Reverse: r.SortOrder == pb.RangeRequest_DESCEND, KeysOnly: r.KeysOnly, Query: q}, nil
}

func rangeResponse(h *pb.ResponseHeader, r *pb.RangeRequest, res *kv.OpResult) *pb.RangeResponse {
	if res.Item != nil {
		return &pb.RangeResponse{Header: h, Count: 1, Kvs: []*mvccpb.KeyValue{keyValue(res.Item)}}
	}
	resp := &pb.RangeResponse{Header: h, Count: int64(res.Count), More: res.More}
	for i := range res.Items {
		resp.Kvs = append(resp.Kvs, rangeValue(r, &res.Items[i]))
	}
	return resp
}

// rangeValue converts an item of a range. Like etcd, keys_only omits the lease unless the keys are sorted by value.
func rangeValue(r *pb.RangeRequest, it *kv.Item) *mvccpb.KeyValue {
	v := keyValue(it)
	if r.KeysOnly && r.SortTarget != pb.RangeRequest_VALUE {
		v.Lease = 0
	}
	return v
}

// keyValue converts an item, which may be nil. The result shares the item's value.
func keyValue(it *kv.Item) *mvccpb.KeyValue {
	if it == nil {
		return nil
	}
	v := new(mvccpb.KeyValue)
	setKeyValue(v, it)
	return v
}

// setKeyValue overwrites v, and reuses the memory of its key.
func setKeyValue(v *mvccpb.KeyValue, it *kv.Item) {
	v.Key = append(v.Key[:0], it.Key...)
	v.Value = it.Value
	v.Lease = int64(it.Lease)
	v.CreateRevision = int64(it.CreateRevision)
	v.ModRevision = int64(it.ModRevision)
	v.Version = int64(it.Version)
}
