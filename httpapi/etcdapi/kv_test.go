package etcdapi_test

import (
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

func commitOps(t *testing.T, c *clientv3.Client, ops ...clientv3.Op) *clientv3.TxnResponse {
	t.Helper()
	resp, err := c.Txn(t.Context()).Then(ops...).Commit()
	if err != nil {
		t.Fatal(err)
	}
	return resp
}

// putPairs puts each KEY=VALUE in a revision of its own.
func putPairs(t *testing.T, c *clientv3.Client, pairs ...string) {
	t.Helper()
	for _, pair := range pairs {
		key, value, _ := strings.Cut(pair, "=")
		if _, err := c.Put(t.Context(), key, value); err != nil {
			t.Fatal(err)
		}
	}
}

func putNumbered(t *testing.T, c *clientv3.Client, format string, n, valueBytes int) {
	t.Helper()
	ops := make([]clientv3.Op, n)
	for i := range ops {
		ops[i] = clientv3.OpPut(fmt.Sprintf(format, i), fmt.Sprintf("%0*d", valueBytes, i))
	}
	commitOps(t, c, ops...)
}

func showPairs(kvs ...*mvccpb.KeyValue) (text string) {
	for _, v := range kvs {
		text += fmt.Sprintf("%s=%s ", v.GetKey(), v.GetValue())
	}
	return text
}

// streamRange merges the messages of a RangeStream.
func streamRange(t *testing.T, c pb.KVClient, r *pb.RangeRequest) (all *pb.RangeResponse, messages int, err error) {
	st, err := c.RangeStream(t.Context(), r)
	for all = new(pb.RangeResponse); err == nil; messages++ {
		var m *pb.RangeStreamResponse
		if m, err = st.Recv(); errors.Is(err, io.EOF) {
			return all, messages, nil
		} else if err == nil && all.Header != nil {
			t.Error("a message follows the header")
		}
		proto.Merge(all, m.GetRangeResponse())
	}
	return nil, 0, err
}

func TestRangeIsTheSameAloneStreamedAndInATransaction(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putPairs(t, c, "p/b=1", "p/a=3", "p/c=2", "p/b=4", "q=5") // revisions 2 to 6
	raw := pb.NewKVClient(c.ActiveConnection())
	huge := strings.Repeat("k", 100_000)
	const descend = pb.RangeRequest_DESCEND
	for _, tc := range []struct {
		key, end string
		r        *pb.RangeRequest
		want     string
	}{
		{"p/a", "", &pb.RangeRequest{}, "p/a=3 of 1"},
		{"p/a", "", &pb.RangeRequest{Serializable: true, Revision: -1}, "p/a=3 of 1"},
		{"p/a", "", &pb.RangeRequest{KeysOnly: true}, "p/a= of 1"},
		{"p/a", "", &pb.RangeRequest{CountOnly: true}, "of 1"},
		{"p/a", "", &pb.RangeRequest{MinModRevision: 4}, "of 1"},
		{"p/b", "", &pb.RangeRequest{Revision: 4}, "p/b=1 of 1"},
		{"p/", "", &pb.RangeRequest{}, "of 0"},
		{"p/", "p0", &pb.RangeRequest{Limit: -1}, "p/a=3 p/b=4 p/c=2 of 3"},
		{"p/", "p0", &pb.RangeRequest{Limit: 3}, "p/a=3 p/b=4 p/c=2 of 3"},
		{"p/", "p0", &pb.RangeRequest{Limit: 1 << 62}, "p/a=3 p/b=4 p/c=2 of 3"},
		{"p/", "p0", &pb.RangeRequest{Limit: 1, Serializable: true}, "p/a=3 of 3, more"},
		{"p/", "p0", &pb.RangeRequest{Limit: 1, Revision: 3}, "p/a=3 of 2, more"},
		{"p/", "p0", &pb.RangeRequest{Limit: 1, CountOnly: true}, "of 3"},
		{"p/", "p0", &pb.RangeRequest{Limit: 2, SortOrder: descend}, "p/c=2 p/b=4 of 3, more"},
		{"p/", "p0", &pb.RangeRequest{Limit: 1, SortTarget: pb.RangeRequest_CREATE}, "p/b=4 of 3, more"},
		{"p/", "p0", &pb.RangeRequest{SortTarget: pb.RangeRequest_MOD, SortOrder: descend, Revision: 4}, "p/c=2 p/a=3 p/b=1 of 3"},
		{"p/", "p0", &pb.RangeRequest{SortTarget: pb.RangeRequest_VERSION, SortOrder: descend}, "p/b=4 p/a=3 p/c=2 of 3"},
		{"p/", "p0", &pb.RangeRequest{SortTarget: pb.RangeRequest_VALUE, KeysOnly: true}, "p/c= p/a= p/b= of 3"},
		{"p/", "p0", &pb.RangeRequest{MinCreateRevision: 3, MaxModRevision: 3, Limit: 1}, "p/a=3 of 3"},
		{"p/", "p0", &pb.RangeRequest{MinModRevision: -1, MaxCreateRevision: 2}, "p/b=4 of 3"},
		{"p/", "p0", &pb.RangeRequest{MaxModRevision: -1}, "of 3"},
		{"p/c", "\x00", &pb.RangeRequest{}, "p/c=2 q=5 of 2"},
		{"\x00", "\x00", &pb.RangeRequest{CountOnly: true}, "of 4"},
		{"q", "p", &pb.RangeRequest{}, "of 0"},
		{"q", "q", &pb.RangeRequest{SortTarget: pb.RangeRequest_MOD, Limit: 1}, "of 0"},
		{huge, "", &pb.RangeRequest{}, "of 0"},
		{huge[:5000], "", &pb.RangeRequest{}, "of 0"},
		{"p/b" + huge, "q" + huge, &pb.RangeRequest{}, "p/c=2 q=5 of 2"},
	} {
		name := fmt.Sprintf("%.9q to %.9q, %v", tc.key, tc.end, tc.r)
		tc.r.Key, tc.r.RangeEnd = []byte(tc.key), []byte(tc.end)
		alone, err1 := raw.Range(t.Context(), tc.r)
		streamed, _, err2 := streamRange(t, raw, tc.r)
		txn, err3 := raw.Txn(t.Context(), &pb.TxnRequest{Success: []*pb.RequestOp{{Request: &pb.RequestOp_RequestRange{RequestRange: tc.r}}}})
		if err := errors.Join(err1, err2, err3); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		for i, resp := range []*pb.RangeResponse{alone, streamed, txn.Responses[0].GetResponseRange()} {
			got := fmt.Sprintf("%sof %d", showPairs(resp.Kvs...), resp.Count)
			if resp.More {
				got += ", more"
			}
			if got != tc.want || resp.Header.Revision != 6 {
				t.Errorf("%s, form %d: got %q at revision %d, want %q", name, i, got, resp.Header.Revision, tc.want)
			}
		}
	}
}

func TestKVErrorsAreThoseOfEtcd(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putPairs(t, c, "a=1", "a=2", "a=3")
	for _, rev := range []int64{0, 3} {
		if resp, err := c.Compact(t.Context(), rev); err != nil || resp.Header.Revision != 4 {
			t.Fatal(resp, err)
		}
		if _, err := c.Compact(t.Context(), rev); !errors.Is(err, rpctypes.ErrCompacted) {
			t.Errorf("compact %d again: %v", rev, err)
		}
	}
	for rev, want := range map[int64]error{-1: rpctypes.ErrCompacted, 2: rpctypes.ErrCompacted, 5: rpctypes.ErrFutureRev} {
		if _, err := c.Compact(t.Context(), rev); !errors.Is(err, want) {
			t.Errorf("compact %d: %v", rev, err)
		}
	}
	get, put := clientv3.OpGet, clientv3.OpPut
	for i, tc := range []struct {
		op   clientv3.Op
		want error
	}{
		{get(""), rpctypes.ErrEmptyKey},
		{put("", "v"), rpctypes.ErrEmptyKey},
		{clientv3.OpDelete("", clientv3.WithRange("z")), rpctypes.ErrEmptyKey},
		{clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Version(""), "=", 0)}, nil, nil), rpctypes.ErrEmptyKey},
		{get("a", clientv3.WithRev(2)), rpctypes.ErrCompacted},
		{get("a", clientv3.WithRev(3)), nil},
		{get("a", clientv3.WithRev(5)), rpctypes.ErrFutureRev},
		{get("a", clientv3.WithRev(5), clientv3.WithSerializable()), rpctypes.ErrFutureRev},
		{put("a", "v", clientv3.WithIgnoreValue()), rpctypes.ErrValueProvided},
		{put("a", "v", clientv3.WithIgnoreLease(), clientv3.WithLease(1)), rpctypes.ErrLeaseProvided},
		{put("b", "", clientv3.WithIgnoreValue()), rpctypes.ErrKeyNotFound},
		{put("b", "v", clientv3.WithIgnoreLease()), rpctypes.ErrKeyNotFound},
		{put("b", "", clientv3.WithIgnoreValue(), clientv3.WithLease(1)), rpctypes.ErrLeaseNotFound},
		{put("a", "v", clientv3.WithLease(1)), rpctypes.ErrLeaseNotFound},
		{clientv3.OpTxn(nil, nil, []clientv3.Op{put("a", "1"), put("a", "2")}), rpctypes.ErrDuplicateKey},
	} {
		for _, op := range []clientv3.Op{tc.op, clientv3.OpTxn(nil, []clientv3.Op{tc.op}, nil)} {
			if _, err := c.Do(t.Context(), op); !errors.Is(err, tc.want) {
				t.Errorf("case %d: got %v, want %v", i, err, tc.want)
			}
		}
	}
	raw := pb.NewKVClient(c.ActiveConnection())
	for _, r := range []*pb.RangeRequest{{Key: []byte("a"), SortTarget: -1}, {Key: []byte("a"), SortOrder: 3}} {
		if _, err := raw.Range(t.Context(), r); !errors.Is(err, rpctypes.ErrGRPCInvalidSortOption) {
			t.Errorf("%v: %v", r, err)
		}
	}
	deep := put("a", "v")
	for range kv.MaxTxnDepth + 1 {
		deep = clientv3.OpTxn(nil, []clientv3.Op{deep}, nil)
	}
	if _, err := c.Do(t.Context(), deep); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a transaction that is too deep: %v", err)
	}
}

func TestComparesDecideLikeEtcd(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putPairs(t, c, "p/a=1", "p/b=2", "p/b=3")
	is, huge := clientv3.Compare, strings.Repeat("k", 100_000)
	for want, cmps := range map[bool][]clientv3.Cmp{
		true: {
			is(clientv3.Version("p/b"), "=", 2), is(clientv3.CreateRevision("p/b"), "=", 3), is(clientv3.ModRevision("p/b"), ">", 3),
			is(clientv3.Value("p/a"), "<", "2"), is(clientv3.Value("p/"), "!=", "2").WithPrefix(),
			is(clientv3.Version("p/a"), ">", -1), is(clientv3.ModRevision("x"), "!=", -1), is(clientv3.LeaseValue("p/a"), ">", -1),
			is(clientv3.Version("x"), "=", 0).WithPrefix(), is(clientv3.Version("p/b"), "<", 1).WithRange("p/a"),
			is(clientv3.Version(huge), "=", 0), is(clientv3.Version(huge[:5000]), "=", 0),
		},
		false: {
			is(clientv3.Value("x"), "!=", "v"), is(clientv3.Version("p/"), "=", 1).WithPrefix(),
			is(clientv3.Version("p/a"), "<", -1), is(clientv3.CreateRevision("x"), "=", -1),
			is(clientv3.Value("p/b"), "=", "").WithRange("p/a"), is(clientv3.Version("p/b"), ">", 0).WithRange("p/a"),
			is(clientv3.Version(huge), "!=", 0),
		},
	} {
		for i, cmp := range cmps {
			if resp, err := c.Txn(t.Context()).If(cmp).Commit(); err != nil || resp.Succeeded != want {
				t.Errorf("compare %d of those that are %t: %v, %v", i, want, resp, err)
			}
		}
	}
}

func TestPartsHaveThePreviousRevisionUntilTheFirstChange(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putPairs(t, c, "a=1", "b=2", "c=3")
	nested := clientv3.OpTxn([]clientv3.Cmp{clientv3.Compare(clientv3.Value("a"), "=", "1")}, []clientv3.Op{clientv3.OpGet("a")}, nil)
	resp := commitOps(t, c, clientv3.OpGet("a"), clientv3.OpDelete("z", clientv3.WithRange("a")), clientv3.OpDelete("x"),
		clientv3.OpPut("a", "4", clientv3.WithPrevKV()), nested, clientv3.OpDelete("b", clientv3.WithRange("d"), clientv3.WithPrevKV()))
	p := resp.Responses
	read, del := p[4].GetResponseTxn().Responses[0].GetResponseRange(), p[5].GetResponseDeleteRange()
	got := fmt.Sprint(resp.Header.Revision, p[0].GetResponseRange().Header.Revision, p[1].GetResponseDeleteRange().Header.Revision,
		p[2].GetResponseDeleteRange().Header.Revision, p[3].GetResponsePut().Header.Revision, read.Header.Revision, del.Header.Revision)
	if got != "5 4 4 4 5 5 5" {
		t.Errorf("the revisions are %s", got)
	}
	if got := showPairs(p[3].GetResponsePut().PrevKv) + showPairs(read.Kvs...) + showPairs(del.PrevKvs...); got != "a=1 a=4 b=2 c=3 " || del.Deleted != 2 {
		t.Errorf("got %q, and %d deleted keys", got, del.Deleted)
	}
	if resp := commitOps(t, c, clientv3.OpDelete("x")); resp.Header.Revision != 5 || resp.Responses[0].GetResponseDeleteRange().Header.Revision != 5 {
		t.Errorf("a transaction without changes: %v", resp)
	}
}

func TestDeleteWithoutAnEndDeletesOneKey(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putPairs(t, c, "a=1", "b=2", "c=3")
	for _, tc := range []struct{ key, end, want string }{
		{"b", "a", ""}, {strings.Repeat("a", 5000), "", ""}, {strings.Repeat("a", 100_000), "", ""}, {"a", "", "a=1 "}, {"a", "\x00", "b=2 c=3 "},
	} {
		resp, err := c.Delete(t.Context(), tc.key, clientv3.WithRange(tc.end), clientv3.WithPrevKV())
		if err != nil || showPairs(resp.PrevKvs...) != tc.want || int(resp.Deleted) != len(resp.PrevKvs) {
			t.Errorf("%.9q to %q: %v, %v", tc.key, tc.end, resp, err)
		}
	}
}

func TestPutKeepsTheValueOrTheLease(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	lease, err := c.Grant(t.Context(), 3600)
	if err != nil {
		t.Fatal(err)
	}
	putPairs(t, c, "a=1")
	commitOps(t, c, clientv3.OpPut("a", "", clientv3.WithIgnoreValue(), clientv3.WithLease(lease.ID)))
	p := commitOps(t, c, clientv3.OpPut("a", "2", clientv3.WithIgnoreLease(), clientv3.WithPrevKV()), clientv3.OpGet("a"), clientv3.OpGet("a", clientv3.WithKeysOnly())).Responses
	before, after, bare := p[0].GetResponsePut().PrevKv, p[1].GetResponseRange().Kvs[0], p[2].GetResponseRange().Kvs[0]
	if showPairs(before, after) != "a=1 a=2 " || before.Lease != int64(lease.ID) || after.Lease != before.Lease || bare.Lease != 0 {
		t.Errorf("got %v, %v and %v", before, after, bare)
	}
}

func TestEachPageCountsTheRestOfTheListWhileKeysChange(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	putNumbered(t, c, "/r/%04d", 1000, 4)
	seed := long.Seed(t)
	t.Logf("seed %d", seed)
	var writer sync.WaitGroup
	defer writer.Wait()
	writer.Go(func() {
		rng := rand.New(rand.NewPCG(seed, 0))
		for range 50 {
			key := fmt.Sprintf("/r/%04d", rng.IntN(1500))
			if _, err := c.Do(t.Context(), []clientv3.Op{clientv3.OpPut(key, "v"), clientv3.OpDelete(key)}[rng.IntN(2)]); err != nil {
				t.Error(err)
			}
		}
	})
	for range 5 {
		var rest []*mvccpb.KeyValue
		for key, rev, more := "/r/", int64(0), true; more; {
			page, err := c.Get(t.Context(), key, clientv3.WithRange("/r0"), clientv3.WithLimit(170), clientv3.WithRev(rev))
			if err != nil {
				t.Fatal(err)
			}
			if rev == 0 {
				rev = page.Header.Revision
				rest = commitOps(t, c, clientv3.OpGet(key, clientv3.WithPrefix(), clientv3.WithRev(rev))).Responses[0].GetResponseRange().Kvs
			}
			n := min(170, len(rest))
			if int(page.Count) != len(rest) || page.More != (n < len(rest)) || showPairs(page.Kvs...) != showPairs(rest[:n]...) {
				t.Fatalf("from %q at revision %d: %d of %d keys, more: %t; want %d of %d", key, rev, len(page.Kvs), page.Count, page.More, n, len(rest))
			}
			key, more, rest = string(rest[n-1].Key)+"\x00", page.More, rest[n:]
		}
	}
}

func TestRangeBeyondTheMemoryLimitNeedsAStream(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 256 << 10 })
	for i := range 20 {
		putNumbered(t, c, fmt.Sprintf("%02d/%%d", i), 10, 11_000)
	}
	if resp, err := c.Get(t.Context(), "0", clientv3.WithPrefix()); err != nil || len(resp.Kvs) != 100 {
		t.Errorf("half of the keys: %v", err)
	}
	if _, err := c.Get(t.Context(), "", clientv3.WithPrefix()); status.Code(err) != codes.ResourceExhausted || !strings.Contains(err.Error(), "max-inflight-bytes") {
		t.Errorf("all keys: %v", err)
	}
	all, messages, err := streamRange(t, pb.NewKVClient(c.ActiveConnection()), &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}, Limit: 199})
	if err != nil || len(all.Kvs) != 199 || all.Count != 200 || !all.More || messages != 34 {
		t.Errorf("a stream has %d of %d keys in %d messages: %v", len(all.GetKvs()), all.GetCount(), messages, err)
	}
}

func TestCompactionHoldsForEtcdClientsDespiteAPin(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	putPairs(t, c, "a=1", "a=2")
	resp, err := http.Post("http://"+n.HTTPAddr()+"/v1/pins", "application/json", strings.NewReader(`{"revision":2,"ttl":"1h"}`))
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	if _, err := c.Compact(t.Context(), 3); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Get(t.Context(), "a", clientv3.WithRev(2)); !errors.Is(err, rpctypes.ErrCompacted) {
		t.Errorf("a read below the compaction: %v", err)
	}
}

func TestSortedRangeMayScanMoreKeysThanATransaction(t *testing.T) {
	long.Test(t)
	t.Parallel()
	_, c := start(t)
	for i := 10; i >= 0; i-- {
		putNumbered(t, c, fmt.Sprintf("%02d/%%04d", i), kv.MaxTouchedKeys/10, 4)
	}
	resp, err := c.Get(t.Context(), "", clientv3.WithFirstCreate()...)
	if err != nil || showPairs(resp.Kvs...) != "10/0000=0000 " || resp.Count != kv.MaxTouchedKeys/10*11 {
		t.Errorf("got %v, %v", resp, err)
	}
}

func TestCountsAndListsNeedThePermissionForTheWholeRange(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	putPairs(t, c, "shop/a=1", "tax/a=2")
	requireTokens(t, n)
	shop := connect(t, n, withPassword)
	for end, want := range map[string]error{"shop0": nil, "shop/": nil, "u": rpctypes.ErrPermissionDenied, "\x00": rpctypes.ErrPermissionDenied} {
		for _, option := range []clientv3.OpOption{clientv3.WithCountOnly(), clientv3.WithLimit(1), clientv3.WithMinModRev(1)} {
			if _, err := shop.Get(t.Context(), "shop/", clientv3.WithRange(end), option); !errors.Is(err, want) {
				t.Errorf("up to %q: got %v, want %v", end, err, want)
			}
		}
	}
}
