package etcdapi_test

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

func protoField(number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, number, protowire.BytesType), value)
}

// The test is not parallel, because it counts the allocations of the process.
func TestRequestsAreMeasuredBeforeTheyAreDecoded(t *testing.T) {
	const parts = 10 * kv.MaxTouchedKeys
	n, c := start(t, steady)
	ctx, w := withinAMinute(t), newWeb(t, n)
	txn := func(encoded []byte) error {
		r := &pb.TxnRequest{}
		r.ProtoReflect().SetUnknown(encoded) // sent as it is
		_, err := pb.NewKVClient(c.ActiveConnection()).Txn(ctx, r)
		return err
	}
	ops, compares := slices.Repeat(protoField(2, nil), parts), slices.Repeat(protoField(1, nil), parts)
	objects := strings.Repeat("{},", parts) + "{}"
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for name, encoded := range map[string][]byte{"operations": ops, "compares": compares, "nested": protoField(3, protoField(4, ops))} {
		if err := txn(encoded); !errors.Is(err, rpctypes.ErrGRPCTooManyOps) {
			t.Errorf("%s: %v", name, err)
		}
	}
	w.want("POST /v3/kv/txn", `{"success":[`+objects+`]}`, 400, "too many operations")
	if runtime.ReadMemStats(&after); after.Mallocs-before.Mallocs > parts/2 {
		t.Errorf("%d allocations", after.Mallocs-before.Mallocs)
	}

	var deep []byte
	for range 1000 {
		deep = protoField(2, protoField(4, deep))
	}
	if err := txn(deep); status.Code(err) != codes.InvalidArgument || !strings.Contains(err.Error(), "16 levels") {
		t.Errorf("1000 levels: %v", err)
	}
	w.want("POST /v3/kv/txn", strings.Repeat(`{"success":[{"request_txn":`, 1000)+"{}"+strings.Repeat("}]}", 1000), 400, "16 levels")

	create := &pb.WatchCreateRequest{Key: []byte("k"), Filters: make([]pb.WatchCreateRequest_FilterType, 100_000)}
	watch, err := pb.NewWatchClient(c.ActiveConnection()).Watch(ctx)
	if err != nil {
		t.Fatal(err)
	}
	_ = watch.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: create}}) // Recv has the error
	if _, err := watch.Recv(); status.Code(err) != codes.InvalidArgument {
		t.Errorf("a watch with 100 000 filters: %v", err)
	}
	w.want("POST /v3/watch", `{"create_request":{"key":"YQ==","filters":[`+strings.Repeat("0,", 2000)+`0]}}`, 400, "name each filter once")
	awaitGauge(w, "sett_http_inflight_bytes", func(n float64) bool { return n == 0 })
}

func TestBiggestTransactionsAreDecoded(t *testing.T) {
	long.Test(t)
	t.Parallel()
	n, c := start(t, steady)
	w := newWeb(t, n)
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	r := &pb.TxnRequest{Failure: slices.Repeat([]*pb.RequestOp{get}, kv.MaxTouchedKeys)}
	if _, err := pb.NewKVClient(c.ActiveConnection()).Txn(withinAMinute(t), r); err != nil {
		t.Error(err)
	}
	const op, levels = `{"request_range":{"key":"YQ=="}}`, kv.MaxTxnDepth - 1
	w.want("POST /v3/kv/txn", `{"failure":[`+strings.Repeat(op+",", kv.MaxTouchedKeys-1)+op+`]}`, 200, "succeeded")
	w.want("POST /v3/kv/txn", strings.Repeat(`{"success":[{"request_txn":`, levels)+`{"success":[`+op+`]}`+strings.Repeat("}]}", levels), 200, "succeeded")
}

func TestDecodedRequestStaysAdmitted(t *testing.T) {
	t.Parallel()
	const ops = 10_000
	n := startNode(t, steady)
	ctx, w := withinAMinute(t), newWeb(t, n)
	get := &pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: &pb.RangeRequest{Key: []byte("k")}}}
	c := connect(t, n, smallWindows)
	if _, err := c.Put(ctx, "k", strings.Repeat("v", 100)); err != nil {
		t.Fatal(err)
	}
	stream, err := c.ActiveConnection().NewStream(ctx, &grpc.StreamDesc{}, pb.KV_Txn_FullMethodName)
	if err == nil {
		err = stream.SendMsg(&pb.TxnRequest{Success: slices.Repeat([]*pb.RequestOp{get}, ops)})
	}
	if err != nil {
		t.Fatal(err)
	}
	awaitGauge(w, "sett_http_inflight_bytes", func(n float64) bool { return n >= ops*500 })
	if err := stream.RecvMsg(&pb.TxnResponse{}); err != nil {
		t.Fatal(err)
	}
	awaitGauge(w, "sett_http_inflight_bytes", func(n float64) bool { return n == 0 })
}

func TestSimultaneousBigPutsTakeTurns(t *testing.T) {
	t.Parallel()
	n, c := start(t, steady, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 1 << 20 })
	ctx, w, value := withinAMinute(t), newWeb(t, n), strings.Repeat("dmFs", 150<<10)
	var all sync.WaitGroup
	for i := range 6 {
		all.Go(func() {
			if _, err := c.Put(ctx, fmt.Sprint(i), value); err != nil {
				t.Error(err)
			}
		})
		all.Go(func() { w.want("POST /v3/kv/put", `{"key":"YQ==","value":"`+value+`"}`, 200, "revision") })
	}
	all.Wait()
	awaitGauge(w, "sett_http_inflight_bytes", func(n float64) bool { return n == 0 })
}
