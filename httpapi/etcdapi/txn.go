package etcdapi

import (
	"cmp"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/kv"
)

// translator converts one request to a kv.Txn. It uses the forms of feature level 1 where they are enough.
type translator struct {
	maxKeyBytes int
	// serializable and linearizable report whether a range of the request has that consistency.
	serializable, linearizable bool
}

func (s kvService) translator() *translator {
	return &translator{maxKeyBytes: int(s.cfg.Store.Settings().MaxKeyBytes)}
}

// keyRange returns the keys that etcd's key and range_end select. Without an end that is one key: single is true, and r holds
// only r.Start. The end "\x00" means all keys from key on. An end at or before the key gives a range that is Empty.
//
// No other code may build a range from a request, because an empty End of a kv.Range means all keys from Start on.
func keyRange(key, end []byte) (r kv.Range, single bool) {
	r.Start = string(key)
	switch string(end) {
	case "":
		r.End = r.Start + "\x00"
		return r, true
	case "\x00":
		if r.Start == "\x00" { // no key is smaller, and a policy for all keys has this range
			r.Start = ""
		}
	default:
		r.End = string(end)
	}
	return r, false
}

// shorten cuts bounds that are longer than any key. The result selects the same keys as r, but it may be Empty.
func shorten(r kv.Range) kv.Range {
	cut := func(bound string) string { return bound[:min(len(bound), kv.MaxKeyBytesBound+1)] }
	return kv.Range{Start: cut(r.Start), End: cut(r.End)}
}

// keys is keyRange for bounds of any length. It shortens them so that they still select the same keys. A key that is too long
// for a put becomes a range, so that it is no error to read, compare or delete it.
func (tr *translator) keys(key, end []byte) (r kv.Range, single bool) {
	r, single = keyRange(key, end)
	return shorten(r), single && len(key) <= tr.maxKeyBytes
}

func (tr *translator) txn(r *pb.TxnRequest) (*kv.Txn, error) {
	t := &kv.Txn{}
	for _, c := range r.GetCompare() {
		cond, err := tr.cond(c)
		if err != nil {
			return nil, err
		}
		t.If = append(t.If, cond)
	}
	var thenErr, elseErr error
	t.Then, thenErr = tr.ops(r.GetSuccess())
	t.Else, elseErr = tr.ops(r.GetFailure())
	return t, cmp.Or(thenErr, elseErr)
}

func (tr *translator) ops(requests []*pb.RequestOp) (ops []kv.Op, err error) {
	ops = make([]kv.Op, len(requests))
	for i, r := range requests {
		switch r := r.GetRequest().(type) {
		case *pb.RequestOp_RequestRange:
			ops[i], err = tr.rangeOp(r.RequestRange)
		case *pb.RequestOp_RequestPut:
			ops[i], err = putOp(r.RequestPut)
		case *pb.RequestOp_RequestDeleteRange:
			ops[i], err = tr.deleteOp(r.RequestDeleteRange)
		case *pb.RequestOp_RequestTxn:
			ops[i].Kind = kv.OpTxn
			ops[i].Txn, err = tr.txn(r.RequestTxn)
		default:
			err = rpctypes.ErrGRPCKeyNotFound // etcd's error for an empty operation
		}
		if err != nil {
			return nil, err
		}
	}
	return ops, nil
}

func putOp(r *pb.PutRequest) (kv.Op, error) {
	switch {
	case len(r.GetKey()) == 0:
		return kv.Op{}, rpctypes.ErrGRPCEmptyKey
	case r.IgnoreValue && len(r.Value) > 0:
		return kv.Op{}, rpctypes.ErrGRPCValueProvided
	case r.IgnoreLease && r.Lease != 0:
		return kv.Op{}, rpctypes.ErrGRPCLeaseProvided
	}
	return kv.Op{
		Kind: kv.OpPut, Key: string(r.Key), Value: r.Value, Lease: kv.LeaseID(r.Lease),
		KeepValue: r.IgnoreValue, KeepLease: r.IgnoreLease, Previous: r.PrevKv,
	}, nil
}

func (tr *translator) deleteOp(r *pb.DeleteRangeRequest) (kv.Op, error) {
	if len(r.GetKey()) == 0 {
		return kv.Op{}, rpctypes.ErrGRPCEmptyKey
	}
	keys, single := tr.keys(r.Key, r.RangeEnd)
	switch {
	case keys.Empty():
		return kv.Op{Kind: kv.OpTxn, Txn: &kv.Txn{}}, nil // it does nothing
	case single:
		return kv.Op{Kind: kv.OpDelete, Key: keys.Start, Previous: r.PrevKv}, nil
	}
	return kv.Op{Kind: kv.OpDeleteRange, Range: keys, Previous: r.PrevKv}, nil
}

var comparisons = map[pb.Compare_CompareResult]kv.CondOp{
	pb.Compare_EQUAL: kv.CmpEqual, pb.Compare_NOT_EQUAL: kv.CmpNotEqual, pb.Compare_LESS: kv.CmpLess, pb.Compare_GREATER: kv.CmpGreater,
}

func (tr *translator) cond(c *pb.Compare) (kv.Cond, error) {
	if len(c.GetKey()) == 0 {
		return kv.Cond{}, rpctypes.ErrGRPCEmptyKey
	}
	cond := kv.Cond{Op: comparisons[c.Result]}
	var n int64
	switch c.Target {
	case pb.Compare_VERSION:
		cond.Target, n = kv.CondVersion, c.GetVersion()
	case pb.Compare_CREATE:
		cond.Target, n = kv.CondCreateRevision, c.GetCreateRevision()
	case pb.Compare_MOD:
		cond.Target, n = kv.CondModRevision, c.GetModRevision()
	case pb.Compare_LEASE:
		cond.Target, n = kv.CondLease, c.GetLease()
	case pb.Compare_VALUE:
		cond.Target, cond.Value = kv.CondValue, c.GetValue()
	}
	if cond.Op == 0 || cond.Target == 0 {
		return cond, kv.Errorf(kv.CodeInvalidArgument, "a compare has an unknown result (%d) or target (%d)", c.Result, c.Target)
	}
	if keys, single := tr.keys(c.Key, c.RangeEnd); single {
		cond.Key = keys.Start
	} else {
		cond.Range = &keys
	}
	switch {
	case n >= 0 || cond.Target == kv.CondLease:
		cond.Number = uint64(n)
	case cond.Op == kv.CmpGreater || cond.Op == kv.CmpNotEqual: // no revision or version is negative
		cond.Op = kv.CmpGreaterEqual
	default:
		cond.Op = kv.CmpLess
	}
	return cond, nil
}

// partHeaders makes the headers of a transaction's parts. They have the previous revision until the first change.
type partHeaders struct{ before, after *pb.ResponseHeader }

// next returns the header of the next part. before must have the revision of the result at first.
func (h *partHeaders) next(changes bool) *pb.ResponseHeader {
	if changes && h.after == nil {
		h.after = &pb.ResponseHeader{Revision: h.before.Revision}
		h.before.Revision-- // the earlier parts share it
	}
	return cmp.Or(h.after, h.before)
}

func (h *partHeaders) txnResponse(header *pb.ResponseHeader, r *pb.TxnRequest, res *kv.TxnResult) *pb.TxnResponse {
	requests := r.GetSuccess()
	if !res.Succeeded {
		requests = r.GetFailure()
	}
	resp := &pb.TxnResponse{Header: header, Succeeded: res.Succeeded, Responses: make([]*pb.ResponseOp, len(requests))}
	for i, request := range requests {
		part, op := &pb.ResponseOp{}, &res.Ops[i]
		switch r := request.Request.(type) {
		case *pb.RequestOp_RequestRange:
			part.Response = &pb.ResponseOp_ResponseRange{ResponseRange: rangeResponse(h.next(false), r.RequestRange, op)}
		case *pb.RequestOp_RequestPut:
			part.Response = &pb.ResponseOp_ResponsePut{ResponsePut: &pb.PutResponse{Header: h.next(true), PrevKv: keyValue(op.Previous)}}
		case *pb.RequestOp_RequestDeleteRange:
			part.Response = &pb.ResponseOp_ResponseDeleteRange{ResponseDeleteRange: deleteResponse(h.next(op.Deleted > 0), op)}
		case *pb.RequestOp_RequestTxn:
			part.Response = &pb.ResponseOp_ResponseTxn{ResponseTxn: h.txnResponse(&pb.ResponseHeader{}, r.RequestTxn, op.Txn)}
		}
		resp.Responses[i] = part
	}
	return resp
}

func deleteResponse(h *pb.ResponseHeader, res *kv.OpResult) *pb.DeleteRangeResponse {
	resp := &pb.DeleteRangeResponse{Header: h, Deleted: int64(res.Deleted)}
	if res.Previous != nil {
		resp.PrevKvs = append(resp.PrevKvs, keyValue(res.Previous))
	}
	for i := range res.Items {
		resp.PrevKvs = append(resp.PrevKvs, keyValue(&res.Items[i]))
	}
	return resp
}

// write is a put of the key keys.Start, or a delete of keys.
type write struct {
	keys kv.Range
	put  bool
	// op is the position of the write, or of the nested transaction that has it, in the branch that is being checked.
	op int
}

// writesOf returns the writes of t and its nested transactions. ok is false if one execution of t could put a key twice, or both
// put and delete it. Deletes may overlap. It sorts the writes once for each level.
func writesOf(t *kv.Txn) (all []write, ok bool) {
	for _, branch := range [...][]kv.Op{t.Then, t.Else} {
		first := len(all)
		for i := range branch {
			switch op := &branch[i]; op.Kind {
			case kv.OpPut, kv.OpDelete:
				all = append(all, write{kv.Range{Start: op.Key, End: op.Key + "\x00"}, op.Kind == kv.OpPut, i})
			case kv.OpDeleteRange:
				all = append(all, write{op.Range, false, i})
			case kv.OpTxn:
				nested, ok := writesOf(op.Txn)
				if !ok {
					return nil, false
				}
				for _, w := range nested {
					all = append(all, write{w.keys, w.put, i})
				}
			}
		}
		if overlap(all[first:]) {
			return nil, false
		}
	}
	return all, true
}

// overlap reports whether a put has a key that another op writes too. It sorts writes.
func overlap(writes []write) bool {
	slices.SortFunc(writes, func(a, b write) int {
		if order := strings.Compare(a.keys.Start, b.keys.Start); order != 0 || a.put == b.put {
			return order
		}
		if a.put {
			return 1
		}
		return -1
	})
	endsAfter := func(a, b *write) bool {
		return b == nil || b.keys.End != "" && (a.keys.End == "" || a.keys.End > b.keys.End)
	}
	// Of the writes so far, last ends last, and other ends last among those of other ops.
	var last, other *write
	for i := range writes {
		w := &writes[i]
		rival := last
		if last != nil && last.op == w.op {
			rival = other
		}
		switch {
		case w.put && rival != nil && rival.keys.Contains(w.keys.Start):
			return true
		case endsAfter(w, last):
			last, other = w, rival
		case w.op != last.op && endsAfter(w, other):
			other = w
		}
	}
	return false
}
