package differential

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/scripts/conformance/rig"
)

// difference is a difference from etcd that a run tolerates or avoids.
type difference int

const (
	longKey difference = iota
	requestLimits
	returnedBytes
	moreDuplicates
	sortBeforeLimit
	orderOfTies
	negativeRevision
	streamSorts
	progressWaits
	fragmentSize
	compactedWatchEnds
	oldestPrevious
	differences // their number
)

// quotes has the words with which docs/etcd/api.md describes each difference.
var quotes = [differences]string{
	longKey:            "A put of a key over `max_key_bytes` (4096, at most 28 KiB) fails with `ResourceExhausted`",
	requestLimits:      "A request may have `max_request_bytes` (32 MiB), and a transaction 100 000 compares",
	returnedBytes:      "what a transaction or a DeleteRange touches and returns",
	moreDuplicates:     "a put inside a delete that ends at `\\0`, and a put and a delete in two nested transactions",
	sortBeforeLimit:    "A `sort_target` without a `sort_order` sorts the whole range before `limit` applies.",
	orderOfTies:        "Keys that are equal in the sort target come in ascending key order.",
	negativeRevision:   "A negative `revision` means the newest one, also in a transaction.",
	streamSorts:        "RangeStream accepts sort orders and revision filters.",
	progressWaits:      "A progress request gets its response once all watches of the stream have caught up.",
	fragmentSize:       "A fragment has at most 1 MiB, or one event.",
	compactedWatchEnds: "A watch that is canceled as compacted has ended, and its id is free.",
	oldestPrevious:     "An event of the compacted revision itself may have `prev_kv`.",
}

func TestToleratedDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/etcd/api.md")
	rig.Must(t, err)
	for d, quote := range quotes {
		if quote == "" || !strings.Contains(string(page), quote) {
			t.Errorf("docs/etcd/api.md lacks difference %d, %q; document it, or stop tolerating it", d, quote)
		}
	}
}

// tolerate counts a case in which the run allows for d.
func (r *run) tolerate(d difference) { r.counts[fmt.Sprint("difference ", d)]++ }

// onlySettRejects reports whether Sett has rejected req with err for a documented reason. etcd then does not get req.
func onlySettRejects(req proto.Message, err error) (difference, bool) {
	st := status.Convert(err)
	txn, isTxn := req.(*pb.TxnRequest)
	switch {
	case st.Code() == codes.ResourceExhausted && strings.Contains(st.Message(), "this transaction may return"):
		return returnedBytes, isTxn
	case st.Code() == codes.ResourceExhausted:
		put, _ := req.(*pb.PutRequest)
		return longKey, len(put.GetKey()) > maxKeyBytes
	case isTxn && st.Message() == status.Convert(rpctypes.ErrGRPCDuplicateKey).Message():
		return moreDuplicates, hasOverlookedDuplicate(txn)
	}
	return 0, false
}

// hasOverlookedDuplicate reports whether a branch of t puts and deletes a key in a way that etcd's check overlooks.
func hasOverlookedDuplicate(t *pb.TxnRequest) bool {
	for _, branch := range [][]*pb.RequestOp{t.GetSuccess(), t.GetFailure()} {
		for _, a := range branch {
			overlooked := func(b *pb.RequestOp) bool { return a != b && overlookedPair(a, b) }
			if slices.ContainsFunc(branch, overlooked) || hasOverlookedDuplicate(a.GetRequestTxn()) {
				return true
			}
		}
	}
	return false
}

// overlookedPair reports whether a puts a key that b deletes, and either the delete ends at \0 or both are nested.
func overlookedPair(a, b *pb.RequestOp) bool {
	nested := a.GetRequestTxn() != nil && b.GetRequestTxn() != nil
	for _, x := range flatten(a) {
		for _, y := range flatten(b) {
			put, del := x.GetRequestPut(), y.GetRequestDeleteRange()
			if put == nil || del == nil {
				continue
			}
			key, start, end := string(put.Key), string(del.Key), string(del.RangeEnd)
			if key >= start && (end == "\x00" || nested && (key < end || end == "" && key == start)) {
				return true
			}
		}
	}
	return false
}

// flatten returns ops and the operations of all transactions that are nested in them.
func flatten(ops ...*pb.RequestOp) (all []*pb.RequestOp) {
	for _, op := range ops {
		t := op.GetRequestTxn()
		all = slices.Concat(all, []*pb.RequestOp{op}, flatten(t.GetSuccess()...), flatten(t.GetFailure()...))
	}
	return all
}

// forEtcd returns the request that etcd gets instead of req.
func (r *run) forEtcd(req proto.Message) proto.Message {
	req = proto.Clone(req)
	switch req := req.(type) {
	case *pb.RangeRequest:
		r.askForWholeRange(req)
	case *pb.TxnRequest:
		for _, op := range slices.Concat(req.Success, req.Failure) {
			for _, op := range flatten(op) {
				q := op.GetRequestRange()
				if q.GetRevision() < 0 {
					r.tolerate(negativeRevision)
					q.Revision = 0
				}
				r.askForWholeRange(q)
			}
		}
	}
	return req
}

// sorted reports whether the response to q has keys that are sorted by something else than the key.
func sorted(q *pb.RangeRequest) bool {
	return q.GetSortTarget() != pb.RangeRequest_KEY && !q.GetCountOnly()
}

// askForWholeRange makes a sorted range return all that sortLikeSett needs.
func (r *run) askForWholeRange(q *pb.RangeRequest) {
	if !sorted(q) {
		return
	}
	r.tolerate(orderOfTies)
	if q.Limit > 0 && q.SortOrder == pb.RangeRequest_NONE {
		r.tolerate(sortBeforeLimit)
	}
	q.Limit, q.KeysOnly = 0, q.KeysOnly && q.SortTarget != pb.RangeRequest_VALUE
}

// sortLikeSett undoes askForWholeRange in etcd's response to req. Only neighbours that are equal change places.
func sortLikeSett(req proto.Message, resp response) {
	switch resp := resp.(type) {
	case *pb.TxnResponse:
		ops := req.(*pb.TxnRequest).Failure
		if resp.Succeeded {
			ops = req.(*pb.TxnRequest).Success
		}
		for i, part := range resp.Responses {
			if read := part.GetResponseRange(); read != nil {
				sortLikeSett(ops[i].GetRequestRange(), read)
			} else if nested := part.GetResponseTxn(); nested != nil {
				sortLikeSett(ops[i].GetRequestTxn(), nested)
			}
		}
	case *pb.RangeResponse:
		q := req.(*pb.RangeRequest)
		if !sorted(q) {
			return
		}
		for rest := resp.Kvs; len(rest) > 0; {
			n := 1
			for n < len(rest) && tied(q.SortTarget, rest[0], rest[n]) {
				n++
			}
			slices.SortFunc(rest[:n], func(a, b *mvccpb.KeyValue) int { return bytes.Compare(a.Key, b.Key) })
			rest = rest[n:]
		}
		if resp.More = q.Limit > 0 && int64(len(resp.Kvs)) > q.Limit; resp.More {
			resp.Kvs = resp.Kvs[:q.Limit]
		}
		if q.KeysOnly {
			for _, kv := range resp.Kvs {
				kv.Value = nil
			}
		}
	}
}

func tied(target pb.RangeRequest_SortTarget, a, b *mvccpb.KeyValue) bool {
	switch target {
	case pb.RangeRequest_VERSION:
		return a.Version == b.Version
	case pb.RangeRequest_CREATE:
		return a.CreateRevision == b.CreateRevision
	case pb.RangeRequest_MOD:
		return a.ModRevision == b.ModRevision
	}
	return bytes.Equal(a.Value, b.Value)
}
