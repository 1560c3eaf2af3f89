package etcdapi

import (
	"context"
	"errors"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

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
	res, err := execute(ctx, kv.Txn{Then: []kv.Op{op}}, false)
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
	res, err := execute(ctx, kv.Txn{Then: []kv.Op{op}}, false)
	if err != nil {
		return nil, err
	}
	return deleteResponse(s.header(res.Revision), &res.Ops[0]), nil
}

func (s kvService) Txn(ctx context.Context, r *pb.TxnRequest) (*pb.TxnResponse, error) {
	tr := s.translator()
	t, err := tr.txn(r, 1)
	if err != nil {
		return nil, err
	}
	if _, ok := writesOf(t); !ok {
		return nil, rpctypes.ErrGRPCDuplicateKey
	}
	res, err := execute(ctx, *t, tr.serializable && !tr.linearizable)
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

// execute executes t, as a read if it is one.
func execute(ctx context.Context, t kv.Txn, serializable bool) (kv.TxnResult, error) {
	session := callOf(ctx).Session
	if !t.ReadOnly() {
		return session.Txn(ctx, t)
	}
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
