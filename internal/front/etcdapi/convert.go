package etcdapi

import (
	"crypto/sha256"
	"encoding/binary"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
)

// keyRange returns the keys that etcd's key and range_end select. Without an end that is one key: single is true, and r holds
// only r.Start. The end "\x00" means all keys from key on. An end at or before the key gives a range that is Empty.
//
// No other code may build a range from a request, because an empty End of a kv.Range means all keys from Start on.
func keyRange(key, end []byte) (r kv.Range, single bool) {
	switch r.Start = string(key); string(end) {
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

// keyValue converts an item, which may be nil. The result shares the item's value.
func keyValue(it *kv.Item) *mvccpb.KeyValue {
	if it == nil {
		return nil
	}
	return &mvccpb.KeyValue{
		Key: []byte(it.Key), Value: it.Value, Lease: int64(it.Lease),
		CreateRevision: int64(it.CreateRevision), ModRevision: int64(it.ModRevision), Version: int64(it.Version),
	}
}

// newest returns the newest revision that this node has applied or acknowledged. A follower acknowledges a write before
// it has applied it.
func (s *Server) newest() kv.Revision {
	return max(s.cfg.Store.Revision(), kv.Revision(s.answered.Load()))
}

// header returns the header of a response that is valid at rev. With 0 it has the newest revision.
func (s *Server) header(rev kv.Revision) *pb.ResponseHeader {
	if rev == 0 {
		rev = s.newest()
	}
	for old := s.answered.Load(); old < uint64(rev) && !s.answered.CompareAndSwap(old, uint64(rev)); {
		old = s.answered.Load()
	}
	return &pb.ResponseHeader{ClusterId: numberOf(s.cfg.ClusterID()), MemberId: s.memberID, Revision: int64(rev), RaftTerm: s.cfg.Term()}
}

// numberOf derives etcd's id from that of a cluster or a server. It is 0 only for "".
func numberOf(id string) uint64 {
	if id == "" {
		return 0
	}
	sum := sha256.Sum256([]byte(id))
	return max(1, binary.BigEndian.Uint64(sum[:]))
}
