package etcdreplay

import (
	"slices"
	"sort"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/kv"
)

// needs says which keys of the database a series of requests can touch.
type needs struct {
	keys, values ranges
	leases       map[int64]bool
}

func needsOf(requests []*pb.InternalRaftRequest) needs {
	n := needs{leases: map[int64]bool{}}
	for _, r := range requests {
		n.add(txnOf(r))
		n.leases[r.LeaseRevoke.GetID()] = true
	}
	delete(n.leases, 0)
	n.keys, n.values = merge(n.keys), merge(n.values)
	return n
}

func (n *needs) add(t *pb.TxnRequest) {
	if t == nil {
		return
	}
	for _, c := range t.Compare {
		n.keys = append(n.keys, rangeOf(c.Key, c.RangeEnd))
		if c.Target == pb.Compare_VALUE {
			n.values = append(n.values, rangeOf(c.Key, c.RangeEnd))
		}
	}
	for _, op := range slices.Concat(t.Success, t.Failure) {
		n.add(op.GetRequestTxn())
		if d := op.GetRequestDeleteRange(); d != nil {
			n.keys = append(n.keys, rangeOf(d.Key, d.RangeEnd))
		}
		if p := op.GetRequestPut(); p != nil {
			n.keys, n.leases[p.Lease] = append(n.keys, rangeOf(p.Key, nil)), true
			if p.IgnoreValue {
				n.values = append(n.values, rangeOf(p.Key, nil))
			}
		}
	}
}

// rangeOf converts a range of a request.
func rangeOf(key, end []byte) kv.Range {
	switch string(end) {
	case "":
		return kv.Range{Start: string(key), End: string(key) + "\x00"}
	case "\x00":
		return kv.Range{Start: string(key)}
	}
	return kv.Range{Start: string(key), End: string(end)}
}

// ranges is a set of keys. Its methods need a result of merge.
type ranges []kv.Range

func merge(list ranges) ranges { return kv.MergeRanges(slices.DeleteFunc(list, kv.Range.Empty)) }

// around returns the range that has key.
func (rs ranges) around(key string) (r kv.Range, ok bool) {
	after := sort.Search(len(rs), func(i int) bool { return rs[i].Start > key })
	if after == 0 {
		return r, false
	}
	return rs[after-1], rs[after-1].Contains(key)
}

func (rs ranges) contain(key string) bool {
	_, ok := rs.around(key)
	return ok
}

func (rs ranges) cover(r kv.Range) bool {
	outer, ok := rs.around(r.Start)
	return ok && (outer.End == "" || r.End != "" && r.End <= outer.End)
}
