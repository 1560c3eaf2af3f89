package etcdreplay

import (
	"bytes"
	"cmp"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
)

// txnOf returns a put, a deletion or a transaction as a transaction, and nil for any other request.
func txnOf(r *pb.InternalRaftRequest) *pb.TxnRequest {
	op := &pb.RequestOp{}
	switch {
	case r.Put != nil:
		op.Request = &pb.RequestOp_RequestPut{RequestPut: r.Put}
	case r.DeleteRange != nil:
		op.Request = &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: r.DeleteRange}
	default:
		return r.Txn
	}
	return &pb.TxnRequest{Success: []*pb.RequestOp{op}}
}

func (s *Store) transact(c caller, t *pb.TxnRequest) error {
	ops, admitted := s.chosen(t), s.admit(c, t)
	switch {
	case admitted == byNone, slices.ContainsFunc(ops, s.fails), !slices.ContainsFunc(ops, s.writes):
		return nil
	case admitted == bySome:
		return errVersions
	}
	for _, op := range ops {
		if p := op.GetRequestPut(); p != nil {
			s.put(p)
		}
		for _, item := range s.deletedBy(op) {
			s.set(string(item.Key), nil)
		}
	}
	s.endRevision()
	return nil
}

// chosen returns the operations of the branches that the conditions choose. All conditions see the state before t.
func (s *Store) chosen(t *pb.TxnRequest) (ops []*pb.RequestOp) {
	branch := t.Success
	if slices.ContainsFunc(t.Compare, s.violates) {
		branch = t.Failure
	}
	for _, op := range branch {
		if nested := op.GetRequestTxn(); nested != nil {
			ops = append(ops, s.chosen(nested)...)
		} else {
			ops = append(ops, op)
		}
	}
	return ops
}

func (s *Store) violates(c *pb.Compare) bool {
	items := s.within(c.Key, c.RangeEnd)
	if len(items) == 0 {
		return c.Target == pb.Compare_VALUE || !holds(c, &mvccpb.KeyValue{})
	}
	return slices.ContainsFunc(items, func(item *mvccpb.KeyValue) bool { return !holds(c, item) })
}

func holds(c *pb.Compare, item *mvccpb.KeyValue) bool {
	var order int
	switch c.Target {
	case pb.Compare_VALUE:
		order = bytes.Compare(item.Value, c.GetValue())
	case pb.Compare_CREATE:
		order = cmp.Compare(item.CreateRevision, c.GetCreateRevision())
	case pb.Compare_MOD:
		order = cmp.Compare(item.ModRevision, c.GetModRevision())
	case pb.Compare_VERSION:
		order = cmp.Compare(item.Version, c.GetVersion())
	case pb.Compare_LEASE:
		order = cmp.Compare(item.Lease, c.GetLease())
	}
	switch c.Result {
	case pb.Compare_EQUAL:
		return order == 0
	case pb.Compare_NOT_EQUAL:
		return order != 0
	case pb.Compare_GREATER:
		return order > 0
	case pb.Compare_LESS:
		return order < 0
	}
	return true
}

// fails reports whether an operation makes etcd reject its whole transaction.
func (s *Store) fails(op *pb.RequestOp) bool {
	if p := op.GetRequestPut(); p != nil {
		return p.Lease != 0 && !s.hasLease(p.Lease) || (p.IgnoreValue || p.IgnoreLease) && s.items[string(p.Key)] == nil
	}
	rev := op.GetRequestRange().GetRevision()
	return rev != 0 && (rev > int64(s.Revision) || rev < cmp.Or(int64(s.Compacted), -1))
}

func (s *Store) writes(op *pb.RequestOp) bool {
	return op.GetRequestPut() != nil || len(s.deletedBy(op)) > 0
}

func (s *Store) deletedBy(op *pb.RequestOp) []*mvccpb.KeyValue {
	if d := op.GetRequestDeleteRange(); d != nil {
		return s.within(d.Key, d.RangeEnd)
	}
	return nil
}

// within returns the items in a range of a request, in any order.
func (s *Store) within(key, end []byte) (items []*mvccpb.KeyValue) {
	if len(end) == 0 {
		if item := s.items[string(key)]; item != nil {
			items = append(items, item)
		}
		return items
	}
	r := rangeOf(key, end)
	for key, item := range s.items {
		if r.Contains(key) {
			items = append(items, item)
		}
	}
	return items
}

func (s *Store) put(p *pb.PutRequest) {
	old, rev := s.items[string(p.Key)], int64(s.Revision+1)
	item := &mvccpb.KeyValue{
		Key: p.Key, Value: p.Value, Lease: p.Lease,
		CreateRevision: cmp.Or(old.GetCreateRevision(), rev), ModRevision: rev, Version: old.GetVersion() + 1,
	}
	if p.IgnoreValue {
		item.Value = old.GetValue()
	}
	if p.IgnoreLease {
		item.Lease = old.GetLease()
	}
	s.set(string(p.Key), item)
}
