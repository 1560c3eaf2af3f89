package etcdapi_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

// watchClient is a stream of watches without clientv3's logic.
type watchClient struct {
	pb.Watch_WatchClient
	t *testing.T
}

// withinAMinute returns a context that ends a test which would otherwise hang.
func withinAMinute(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func openWatches(t *testing.T, c *clientv3.Client) watchClient {
	t.Helper()
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(withinAMinute(t), grpc.MaxCallRecvMsgSize(64<<20))
	if err != nil {
		t.Fatal(err)
	}
	return watchClient{stream, t}
}

func (w watchClient) send(req *pb.WatchRequest) {
	w.t.Helper()
	if err := w.Send(req); err != nil {
		w.t.Fatal(err)
	}
}

// create watches all keys unless req has a key.
func (w watchClient) create(req *pb.WatchCreateRequest) {
	w.t.Helper()
	if req.Key == nil {
		req.RangeEnd = []byte{0}
	}
	w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: req}})
}

func (w watchClient) askProgress() {
	w.t.Helper()
	w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_ProgressRequest{ProgressRequest: &pb.WatchProgressRequest{}}})
}

func (w watchClient) next() *pb.WatchResponse {
	w.t.Helper()
	resp, err := w.Recv()
	if err != nil {
		w.t.Fatal(err)
	}
	return resp
}

// want compares the next responses, each as its watch id, its revision and its content.
func (w watchClient) want(responses ...string) {
	w.t.Helper()
	for _, want := range responses {
		r := w.next()
		got := fmt.Sprintf("%d@%d", r.GetWatchId(), r.GetHeader().GetRevision())
		if r.GetCreated() {
			got += " created"
		}
		if r.GetCanceled() {
			got += fmt.Sprintf(" canceled(%d%s)", r.GetCompactRevision(), r.GetCancelReason())
		}
		for _, e := range r.GetEvents() {
			got += fmt.Sprintf(" %v:%s:%d", e.GetType(), e.GetKv().GetKey(), e.GetKv().GetModRevision())
			if e.GetPrevKv() != nil {
				got += fmt.Sprintf("<%d", e.GetPrevKv().GetModRevision())
			}
		}
		if got != want {
			w.t.Fatalf("got  %s\nwant %s", got, want)
		}
	}
}

// change puts the keys in one revision, with values of size bytes. It deletes those that begin with a minus.
func change(t *testing.T, n *node.Node, size int, keys ...string) {
	t.Helper()
	var txn kv.Txn
	for _, key := range keys {
		op := kv.Op{Kind: kv.OpPut, Key: key, Value: make([]byte, size)}
		if key, ok := strings.CutPrefix(key, "-"); ok {
			op = kv.Op{Kind: kv.OpDelete, Key: key}
		}
		txn.Then = append(txn.Then, op)
	}
	if _, err := n.Replica().Own().Txn(withinAMinute(t), txn, &request.Trace{}); err != nil {
		t.Error(err)
	}
}

func TestWatchAcceptsBoundsThatAreLongerThanAnyKey(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	long := strings.Repeat("\x00", kv.MaxKeyBytesBound+1)
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{Key: []byte("a" + long)})
	w.want("0@1 created")
	w.create(&pb.WatchCreateRequest{Key: []byte("a" + long), RangeEnd: []byte("b" + long)})
	w.want("1@1 created")
	change(t, n, 1, "a", "a\x00", "a\x01", "b", "b\x01")
	w.want("1@2 PUT:a\x01:2 PUT:b:2")
	w.askProgress()
	w.want("-1@2")
}

func TestWatchOptions(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	change(t, n, 1, "b", "a")
	change(t, n, 1, "b", "-a")
	const compacted = "etcdserver: mvcc: required revision has been compacted"
	check := func(req *pb.WatchCreateRequest, want ...string) {
		t.Helper()
		w := openWatches(t, c)
		w.create(req)
		w.want(want...)
	}
	check(&pb.WatchCreateRequest{StartRevision: 1}, "0@3 created", "0@3 PUT:b:2 PUT:a:2 PUT:b:3 DELETE:a:3")
	check(&pb.WatchCreateRequest{StartRevision: 2, Key: []byte("a"), PrevKv: true, WatchId: 7}, "7@3 created", "7@3 PUT:a:2 DELETE:a:3<2")
	check(&pb.WatchCreateRequest{StartRevision: 2, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}}, "0@3 created", "0@3 DELETE:a:3")
	check(&pb.WatchCreateRequest{StartRevision: 3, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE}}, "0@3 created", "0@3 PUT:b:3")
	check(&pb.WatchCreateRequest{StartRevision: -1}, "-1@3 created canceled(0"+compacted+")")
	check(&pb.WatchCreateRequest{Key: []byte("b"), RangeEnd: []byte("a")}, "-1@3 created canceled(0mvcc: watcher range is empty)")

	if _, err := n.Replica().Own().Compact(t.Context(), 3, &request.Trace{}); err != nil {
		t.Fatal(err)
	}
	check(&pb.WatchCreateRequest{StartRevision: 2}, "0@3 created", "0@0 canceled(3)")
	check(&pb.WatchCreateRequest{StartRevision: 3, PrevKv: true}, "0@3 created", "0@3 PUT:b:3 DELETE:a:3")

	change(t, n, 1, "c")
	if _, _, err := n.Replica().Own().Pin(withinAMinute(t), 3, time.Hour, kv.Idempotency{}, &request.Trace{}); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Compact(withinAMinute(t), 4); err != nil {
		t.Fatal(err)
	}
	check(&pb.WatchCreateRequest{StartRevision: 3}, "0@4 created", "0@0 canceled(4)")
}

func TestWatchIDsAndCancellation(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{WatchId: 1})
	w.create(&pb.WatchCreateRequest{WatchId: 1})
	w.create(&pb.WatchCreateRequest{StartRevision: 3})
	w.create(&pb.WatchCreateRequest{Key: []byte("other")})
	for _, id := range []int64{9, 1} {
		w.send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CancelRequest{CancelRequest: &pb.WatchCancelRequest{WatchId: id}}})
	}
	w.want("1@1 created", "-1@1 created canceled(0mvcc: duplicate watch ID provided on the WatchStream)", "0@1 created", "2@1 created", "1@1 canceled(0)")
	w.askProgress()
	if err := w.CloseSend(); err != nil {
		t.Fatal(err)
	}
	change(t, n, 1, "early")
	w.want("-1@2")
	change(t, n, 1, "a")
	w.want("0@3 PUT:a:3")
}

func TestFilteredWatchReportsProgress(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(c *config.Config, _ *node.Options) { c.EtcdProgressInterval = 100 * time.Millisecond })
	change(t, n, 1, "a")
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{StartRevision: 2, ProgressNotify: true, Filters: []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NOPUT}})
	w.want("0@2 created", "0@2", "0@2")
}

func TestBigRevisionComesWholeOrInFragments(t *testing.T) {
	t.Parallel()
	n, c := start(t, steady)
	const count = 24 // more than a watcher returns at once
	keys := make([]string, count)
	for i := range keys {
		keys[i] = fmt.Sprint(i)
	}
	change(t, n, 256<<10, keys...)
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{StartRevision: 2, WatchId: 1, Fragment: true})
	w.create(&pb.WatchCreateRequest{StartRevision: 2, WatchId: 2})
	got, open := map[int64]int{}, false
	for got[1]+got[2] < 2*count {
		r := w.next()
		id := r.GetWatchId()
		got[id] += len(r.GetEvents())
		if open && id != 1 || id == 1 && proto.Size(r) > 1<<20 || id == 2 && r.GetFragment() || !r.GetCreated() && r.GetFragment() != (got[id] < count) {
			t.Fatalf("watch %d: %d bytes up to event %d, fragment: %t, after a fragment: %t", id, proto.Size(r), got[id], r.GetFragment(), open)
		}
		open = r.GetFragment()
	}
}

// Each revision changes one key, so each watch must have had exactly the events up to a mark.
func TestMarksKeepTheirPlaceAmongEvents(t *testing.T) {
	t.Parallel()
	n, c := start(t, func(c *config.Config, _ *node.Options) { c.EtcdProgressInterval = 100 * time.Millisecond })
	const watches, writers, puts = 20, 4, 60
	w := openWatches(t, c)
	var writing sync.WaitGroup
	defer writing.Wait()
	for range writers {
		writing.Go(func() {
			for i := range puts {
				change(t, n, i*20, "k") // watchers read big values from disk
			}
		})
	}
	seen := map[int64]int64{}
	w.create(&pb.WatchCreateRequest{StartRevision: 1})
	w.askProgress()
	for mark := int64(0); mark <= writers*puts || len(seen) < watches; {
		r := w.next()
		id := r.GetWatchId()
		if r.GetCreated() {
			seen[id] = 1
		}
		for _, e := range r.GetEvents() {
			if seen[id]++; e.GetKv().GetModRevision() != seen[id] {
				t.Fatalf("watch %d: event %d, want %d", id, e.GetKv().GetModRevision(), seen[id])
			}
		}
		if r.GetCreated() || len(r.GetEvents()) > 0 {
			continue
		}
		for other, rev := range seen {
			if (id == -1 || id == other) && rev != r.GetHeader().GetRevision() {
				t.Fatalf("mark %d for watch %d, but watch %d has had the events up to %d", r.GetHeader().GetRevision(), id, other, rev)
			}
		}
		if id == -1 {
			if mark = r.GetHeader().GetRevision(); len(seen) < watches {
				w.create(&pb.WatchCreateRequest{StartRevision: 1, ProgressNotify: true})
			}
			w.askProgress()
		}
	}
}

func TestStoppingNodeEndsStreamsAsUnavailable(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{})
	w.want("0@1 created")
	renewals := openRenewals(t, c, 9)
	if _, err := renewals.Recv(); err != nil {
		t.Fatal(err)
	}
	if err := n.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if resp, err := w.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("watch: %v, %v", resp, err)
	}
	if resp, err := renewals.Recv(); status.Code(err) != codes.Unavailable {
		t.Errorf("renewals: %v, %v", resp, err)
	}
}

func TestWatchesFollowTheirTokensPolicy(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	access := func(change kv.AccessChange) {
		t.Helper()
		if _, err := n.Replica().Own().ChangeAccess(withinAMinute(t), change, kv.Idempotency{}, &request.Trace{}); err != nil {
			t.Fatal(err)
		}
	}
	watching := func(prefix string) *kv.Policy {
		return &kv.Policy{Name: "app", Rules: []kv.Rule{{Prefix: prefix, Rights: []kv.Permission{kv.PermissionWatch}}}}
	}
	access(kv.AccessChange{SetPolicy: watching("a"), SetToken: &kv.Token{Name: "app", Policy: "app", Hash: kv.HashToken("app")}})
	access(kv.AccessChange{
		SetPolicy: &kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}},
		SetToken:  &kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")}, Enable: true,
	})
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(metadata.AppendToOutgoingContext(withinAMinute(t), "token", "app"))
	if err != nil {
		t.Fatal(err)
	}
	w, denied := watchClient{stream, t}, " canceled(0"+rpctypes.ErrGRPCPermissionDenied.Error()+")"
	for _, key := range []string{"a1", "a2", "b"} {
		w.create(&pb.WatchCreateRequest{Key: []byte(key)})
	}
	w.create(&pb.WatchCreateRequest{Key: []byte("a1"), PrevKv: true})
	w.want("0@1 created", "1@1 created", "-1@1 created"+denied, "-1@1 created"+denied)

	access(kv.AccessChange{SetPolicy: watching("a2")})
	change(t, n, 1, "a1")
	w.want("0@0" + denied)

	access(kv.AccessChange{SetPolicy: watching("a")})
	w.create(&pb.WatchCreateRequest{Key: []byte("a3")})
	w.want("2@2 created")
	access(kv.AccessChange{SetPolicy: watching("a2")})
	w.want("2@0" + denied) // although no change wakes it

	access(kv.AccessChange{DropToken: "app"})
	change(t, n, 1, "a2")
	if resp, err := w.Recv(); status.Code(err) != codes.Unauthenticated {
		t.Errorf("after the token's end: %v, %v", resp, err)
	}
}

func TestIdleWatchEndsWhenItsTokenExpires(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	admin := kv.Token{Name: "admin", Policy: "admin", Hash: kv.HashToken("admin")}
	brief := kv.Token{Name: "brief", Policy: "admin", Hash: kv.HashToken("brief")}
	brief.ExpiresAt = time.Now().Add(2 * time.Second)
	policy := kv.Policy{Name: "admin", Cluster: []kv.Permission{kv.PermissionAuth}}
	for _, change := range []kv.AccessChange{{SetPolicy: &policy, SetToken: &admin, Enable: true}, {SetToken: &brief}} {
		if _, err := n.Replica().Own().ChangeAccess(withinAMinute(t), change, kv.Idempotency{}, &request.Trace{}); err != nil {
			t.Fatal(err)
		}
	}
	ctx := metadata.AppendToOutgoingContext(withinAMinute(t), "token", "brief")
	stream, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	w := watchClient{stream, t}
	w.create(&pb.WatchCreateRequest{Key: []byte("a")})
	for err == nil {
		_, err = w.Recv()
	}
	if status.Code(err) != codes.Unauthenticated {
		t.Errorf("after the token's end: %v", err)
	}
}

type unhashedBackup struct{ kv.Backup }

func (unhashedBackup) SHA256() (sum [32]byte) { return sum }

func TestRestoreCancelsWatchesAsCompacted(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	change(t, n, 1, "a")
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{})
	w.want("0@2 created")
	change(t, n, 1, "b")
	w.want("0@3 PUT:b:3")
	own := n.Replica().Own()
	b, err := own.Backup(withinAMinute(t), kv.BackupQuery{}, &request.Trace{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	restored, err := own.Restore(withinAMinute(t), unhashedBackup{b}, false, nil, &request.Trace{})
	if err != nil {
		t.Fatal(err)
	}
	rev := int64(restored.Revision)
	w.want(fmt.Sprintf("0@0 canceled(%d)", rev))
	w.create(&pb.WatchCreateRequest{StartRevision: rev}) // its client has not seen the restored data
	w.want(fmt.Sprintf("1@%d created", rev), fmt.Sprintf("1@0 canceled(%d)", rev+1))
	w.create(&pb.WatchCreateRequest{StartRevision: rev + 1})
	change(t, n, 1, "c")
	w.next()
	w.want(fmt.Sprintf("2@%d PUT:c:%[1]d", rev+1))
}
