package etcdapi

import (
	"context"
	"errors"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// Limits are etcd's limits on requests. They hold besides Sett's own, and only for this API. 0 means none.
type Limits struct {
	// TxnOps bounds the compares, and the operations of each branch, of a transaction.
	TxnOps int
	// WriteBytes bounds a request that writes keys.
	WriteBytes int
	// QuotaBytes bounds the size of the keys, the values and their history on this node.
	QuotaBytes int64
}

// fitsOps reports whether r has at most limit operations. As in etcd, a nested transaction has what its parent leaves.
func fitsOps(r *pb.TxnRequest, limit int) bool {
	limit -= max(len(r.GetCompare()), len(r.GetSuccess()), len(r.GetFailure()))
	for _, branch := range [...][]*pb.RequestOp{r.GetSuccess(), r.GetFailure()} {
		for _, op := range branch {
			if nested := op.GetRequestTxn(); nested != nil && !fitsOps(nested, limit) {
				return false
			}
		}
	}
	return limit >= 0
}

// putBytes returns the size of the keys and values that t puts at most.
func putBytes(t *kv.Txn) (most int64) {
	for _, branch := range [...][]kv.Op{t.Then, t.Else} {
		var n int64
		for i := range branch {
			if op := &branch[i]; op.Kind == kv.OpPut {
				n += int64(len(op.Key) + len(op.Value))
			} else if op.Kind == kv.OpTxn {
				n += putBytes(op.Txn)
			}
		}
		most = max(most, n)
	}
	return most
}

// write executes t, which is the translation of r and writes, unless it exceeds the Limits.
func (s *Server) write(ctx context.Context, r proto.Message, t kv.Txn) (kv.TxnResult, error) {
	limits := &s.cfg.Options.Limits
	if limits.WriteBytes > 0 && proto.Size(r) > limits.WriteBytes {
		return kv.TxnResult{}, rpctypes.ErrGRPCRequestTooLarge
	}
	if limits.QuotaBytes > 0 {
		if size, more := s.cfg.StoredBytes(), putBytes(&t); more > 0 && size+more > limits.QuotaBytes {
			if s.alarmBytes.Swap(max(size, 1)) == 0 {
				s.cfg.Logger.Warn("rejecting puts, because the data has reached --quota-backend-bytes; compact the history, delete keys, "+
					"or raise the quota", "bytes", size, "quota_bytes", limits.QuotaBytes)
			}
			return kv.TxnResult{}, rpctypes.ErrGRPCNoSpace
		}
	}
	s.counts.pending.Add(1)
	defer s.counts.pending.Add(-1)
	res, err := callOf(ctx).Session.Txn(ctx, t)
	if e, ok := errors.AsType[*kv.Error](err); ok && (e.Outcome == kv.OutcomeUnknown || e.Code == kv.CodeNoLeader || e.Code == kv.CodeTimeout) {
		s.counts.failed.Add(1)
	}
	return res, err
}

// OverQuota reports whether Limits.QuotaBytes has raised the alarm NOSPACE, and the data has not shrunk since. The
// alarm is listed until it is disarmed, but a member whose cause is gone is healthy without that.
func (s *Server) OverQuota() bool {
	raised := s.alarmBytes.Load()
	return raised > 0 && s.cfg.StoredBytes() >= raised
}

// WithQuota returns a node's readiness checks, with the alarm of OverQuota as the detail of the check disk.
func (s *Server) WithQuota(ready []kv.Check) []kv.Check {
	if i := slices.IndexFunc(ready, func(c kv.Check) bool { return c.Name == "disk" }); i >= 0 && s.OverQuota() {
		ready = slices.Clone(ready)
		ready[i] = health.QuotaAlarm.Of()
	}
	return ready
}

// sizes returns etcd's size of the database, and the size at which puts fail.
func (s *Server) sizes(d kv.DiskStatus) (size, quota int64) {
	stored := int64(max(d.LiveBytes+d.HistoryBytes-d.UndoBytes, 1))
	if limit := s.cfg.Options.Limits.QuotaBytes; limit > 0 {
		return stored, min(limit, stored+int64(d.FreeBytes))
	}
	size = max(int64(d.DataBytes), stored)
	return size, size + int64(d.FreeBytes)
}
