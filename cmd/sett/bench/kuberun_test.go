package bench

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/testnode"
)

// rig is a node that has data of another client: a key next to the prefix of the run, its old version, and a lease.
type rig struct {
	t        *testing.T
	cfg      KubeConfig
	c        etcdClient
	old      int64
	reported []KubeRow
}

func newRig(t *testing.T) *rig {
	t.Parallel()
	n := testnode.Start(t, func(c *config.Config, _ *node.Options) { c.EtcdAddr, c.EtcdAdvertise = "127.0.0.1:0", "127.0.0.1:0" })
	r := &rig{t: t}
	r.cfg = KubeConfig{
		Target: Target{Endpoints: []string{"http://" + n.EtcdAddr()}, Timeout: time.Minute},
		Prefix: "test-", Scale: 0.01, Duration: 20 * time.Millisecond, Pods: 20, Rate: 1000,
		Report: func(row KubeRow) { r.reported = append(r.reported, row) },
	}
	var err error
	if r.c, err = DialEtcd(r.cfg.Target); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { r.c.Close() })
	first, err := r.c.Put(t.Context(), "test.", "old")
	_, putErr := r.c.Put(t.Context(), "test.", "new")
	_, grantErr := r.c.Grant(t.Context(), 3600)
	if err := errors.Join(err, putErr, grantErr); err != nil {
		t.Fatal(err)
	}
	r.old = first.Header.Revision
	return r
}

// wantClean checks that only the other client's data is left, with its history unless compactions are allowed.
func (r *rig) wantClean() {
	r.t.Helper()
	ctx := r.t.Context()
	if all, err := r.c.Get(ctx, "", clientv3.WithPrefix()); err != nil || all.Count != 1 || string(all.Kvs[0].Value) != "new" {
		r.t.Errorf("the keys afterwards: %.300v, %v", all, err)
	}
	if all, err := r.c.Leases(ctx); err != nil || len(all.Leases) != 1 {
		r.t.Errorf("the leases afterwards: %v, %v", all, err)
	}
	if _, err := r.c.Get(ctx, "test.", clientv3.WithRev(r.old)); err != nil && !r.cfg.Compact {
		r.t.Errorf("the history afterwards: %v", err)
	}
}

func TestEachLoadReportsItsRowsAndCleansUp(t *testing.T) {
	long.Test(t)
	t.Parallel()
	ops := map[string]int64{
		"update/event": 60, "update/pods": 60, "churn/job": 30, "churn/revoke": 80, "churn/queue": 12, "catchup/many": 5, "fanout/few": 3,
		"fanout/same": 10, "fanout/own": 20, "hot/put": 1000, "leases/renew": 400, "link/busy": 9, "big/create": 20, "big/write": 20, "big/event": 60,
		"lone/follower": 10,
	}
	for _, l := range loads {
		for name, compact := range map[string]bool{l.name: false, l.name + " with compactions": true} {
			if compact && !slices.Contains([]string{"update", "churn", "lock", "hot", KubeBig}, l.name) {
				continue
			}
			t.Run(name, func(t *testing.T) {
				r := newRig(t)
				r.cfg.Rows, r.cfg.Compact = []string{l.name}, compact
				if err := RunKube(t.Context(), r.cfg, l.name); err != nil {
					t.Fatal(err)
				}
				whole := slices.DeleteFunc(r.reported, func(row KubeRow) bool { return row.Until > 0 })
				if len(whole) != len(l.rows) {
					t.Fatalf("%+v", whole)
				}
				for _, info := range l.rows {
					row := whole[slices.IndexFunc(whole, func(row KubeRow) bool { return row.Name == l.name+"/"+info.name })]
					leftOut := !compact && l.selects(compacting, info.name)
					if want := ops[row.Name]; row.LeftOut != leftOut || !leftOut && (row.Ops == 0 || row.Errors > 0 || want > 0 && row.Ops != want) {
						t.Errorf("%+v", row)
					}
				}
				r.wantClean()
			})
		}
	}
}

func TestPeriodsOfTheBigClusterAddUp(t *testing.T) {
	r := newRig(t)
	r.cfg.Rows, r.cfg.Compact = []string{"big/write"}, true
	if err := RunKube(t.Context(), r.cfg, KubeBig); err != nil || len(r.reported) != 4 {
		t.Fatalf("%+v, %v", r.reported, err)
	}
	if p := r.reported; p[0].Ops+p[1].Ops+p[2].Ops != 20 || p[2].Until != 0.02 || p[3].Ops != 20 {
		t.Errorf("%+v", p)
	}
}

func TestUpdatesCountTheirBytesWithoutAnUndoWindow(t *testing.T) {
	r := newRig(t)
	var written, step int64
	r.cfg.Rows, r.cfg.Compact = []string{"update/pods"}, true
	r.cfg.Settle, r.cfg.WrittenBytes = func(context.Context) { written += step }, func() int64 { return written }
	r.cfg.SuspendUndo = func(context.Context) (func() error, error) {
		step = 6000
		return func() error {
			step = 0
			return nil
		}, nil
	}
	if err := RunKube(t.Context(), r.cfg, "update"); err != nil || step != 0 || r.reported[0].WrittenBytes != 6000/60 {
		t.Errorf("%+v, %v; the window is suspended: %t", r.reported, err, step != 0)
	}
}

func TestLatencySpanAddsRequests(t *testing.T) {
	r := newRig(t)
	r.cfg.Rows, r.cfg.LatencySpan = []string{"fanout/few"}, 100*time.Millisecond
	if err := RunKube(t.Context(), r.cfg, "fanout"); err != nil || r.reported[0].Ops != 6*apiServers {
		t.Errorf("%+v, %v", r.reported, err)
	}
}

func TestRowWithoutItsFollowerSaysSo(t *testing.T) {
	r := newRig(t)
	err := RunKube(t.Context(), r.cfg, "lone")
	if err != nil || r.reported[0].Note != "" || !strings.Contains(r.reported[1].Note, "a follower") {
		t.Errorf("%+v, %v", r.reported, err)
	}
}

func TestInterruptCleansUp(t *testing.T) {
	t.Parallel()
	// Each load has more to do after its first row: an hour of reads, more updates, or the wait for leases.
	for _, load := range []string{"update", "churn", "hot", "leases", KubeBig} {
		t.Run(load, func(t *testing.T) {
			r := newRig(t)
			ctx, interrupt := context.WithCancel(t.Context())
			defer interrupt()
			r.cfg.Rows, r.cfg.Compact, r.cfg.Duration, r.cfg.Report = []string{load}, load == KubeBig, time.Hour, func(KubeRow) { interrupt() }
			if err := RunKube(ctx, r.cfg, load); !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
			r.wantClean()
		})
	}
	t.Run("lock", func(t *testing.T) {
		r := newRig(t)
		ctx, interrupt := context.WithCancel(t.Context())
		defer interrupt()
		claims := r.c.Watch(ctx, r.cfg.Prefix, clientv3.WithPrefix(), clientv3.WithFilterPut())
		go func() { <-claims; interrupt() }()
		r.cfg.Duration = time.Hour
		if err := RunKube(ctx, r.cfg, "lock"); !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
		r.wantClean()
	})
}

// liar is a proxy of a node that changes its responses.
type liar struct {
	pb.UnimplementedKVServer
	pb.UnimplementedWatchServer
	pb.UnimplementedLeaseServer
	conn    *grpc.ClientConn
	onRange func(*pb.RangeRequest, *pb.RangeResponse)
	onTxn   func(*pb.TxnRequest) error
	onWatch func(*pb.WatchResponse)
}

func (l *liar) Range(ctx context.Context, req *pb.RangeRequest) (*pb.RangeResponse, error) {
	resp, err := pb.NewKVClient(l.conn).Range(ctx, req)
	if err == nil && l.onRange != nil {
		l.onRange(req, resp)
	}
	return resp, err
}

func (l *liar) Txn(ctx context.Context, req *pb.TxnRequest) (*pb.TxnResponse, error) {
	if l.onTxn != nil && len(req.Compare) > 0 {
		if err := l.onTxn(req); err != nil {
			return nil, err
		}
	}
	return pb.NewKVClient(l.conn).Txn(ctx, req)
}

func (l *liar) Put(ctx context.Context, req *pb.PutRequest) (*pb.PutResponse, error) {
	return pb.NewKVClient(l.conn).Put(ctx, req)
}

func (l *liar) DeleteRange(ctx context.Context, req *pb.DeleteRangeRequest) (*pb.DeleteRangeResponse, error) {
	return pb.NewKVClient(l.conn).DeleteRange(ctx, req)
}

func (l *liar) Compact(ctx context.Context, req *pb.CompactionRequest) (*pb.CompactionResponse, error) {
	return pb.NewKVClient(l.conn).Compact(ctx, req)
}

func (l *liar) LeaseGrant(ctx context.Context, req *pb.LeaseGrantRequest) (*pb.LeaseGrantResponse, error) {
	return pb.NewLeaseClient(l.conn).LeaseGrant(ctx, req)
}

func (l *liar) LeaseRevoke(ctx context.Context, req *pb.LeaseRevokeRequest) (*pb.LeaseRevokeResponse, error) {
	return pb.NewLeaseClient(l.conn).LeaseRevoke(ctx, req)
}

func (l *liar) Watch(caller pb.Watch_WatchServer) error {
	stream, err := pb.NewWatchClient(l.conn).Watch(caller.Context())
	if err != nil {
		return err
	}
	go func() {
		for req, err := caller.Recv(); err == nil; req, err = caller.Recv() {
			stream.Send(req)
		}
	}()
	for {
		resp, err := stream.Recv()
		if err != nil {
			return err
		}
		if l.onWatch != nil && len(resp.Events) > 0 {
			l.onWatch(resp)
		}
		caller.Send(resp)
	}
}

func TestWrongResultsAreDetected(t *testing.T) {
	t.Parallel()
	var txns atomic.Int64
	for name, c := range map[string]struct {
		row, want string
		liar      *liar
	}{
		"count": {"list/first-past", "the count of pods is 201 instead of 200", &liar{onRange: func(_ *pb.RangeRequest, r *pb.RangeResponse) { r.Count++ }}},
		"revision": {"hot/get-past", "the version of that revision", &liar{onRange: func(req *pb.RangeRequest, r *pb.RangeResponse) {
			if req.Revision > 0 {
				r.Kvs[0].ModRevision++
			}
		}}},
		"guard":          {"update/pods", "a guard with an old revision fails", &liar{onTxn: func(req *pb.TxnRequest) error { req.Compare = nil; return nil }}},
		"previous value": {"update/pods", "the previous version", &liar{onWatch: func(r *pb.WatchResponse) { r.Events[0].PrevKv = nil }}},
		"repeated event": {"update/pods", "arrives once", &liar{onWatch: func(r *pb.WatchResponse) { r.Events = slices.Insert(r.Events, 0, r.Events[0]) }}},
		"mutex": {"lock/turn", "of a mutex", &liar{onTxn: func(req *pb.TxnRequest) error {
			req.Success[1].GetRequestRange().RangeEnd = nil // no earlier waiter is found
			return nil
		}}},
		"failed write": {"big/write", "1 requests failed; the first: rpc error: code = Internal desc = broken", &liar{onTxn: func(*pb.TxnRequest) error {
			if txns.Add(1) == 5 {
				return status.Error(codes.Internal, "broken")
			}
			return nil
		}}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			listener, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			server := grpc.NewServer()
			c.liar.conn = r.c.ActiveConnection()
			pb.RegisterKVServer(server, c.liar)
			pb.RegisterWatchServer(server, c.liar)
			pb.RegisterLeaseServer(server, c.liar)
			go server.Serve(listener)
			defer server.Stop()
			load, _, _ := strings.Cut(c.row, "/")
			r.cfg.Target.Endpoints, r.cfg.Rows, r.cfg.Compact = []string{"http://" + listener.Addr().String()}, []string{c.row}, load == KubeBig
			if load == "lock" {
				r.cfg.Duration = time.Hour // until two holders meet
			}
			if err := RunKube(t.Context(), r.cfg, load); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Error(err)
			}
			r.wantClean()
		})
	}
}

// The pods must not become easier to compress unnoticed: the disk space of the big cluster would flatter Sett.
func TestBigPodsAreVaried(t *testing.T) {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed)
	io.WriteString(w, podText()[:1<<20])
	w.Close()
	if packed.Len() < 1<<20/5 {
		t.Errorf("deflate leaves %d bytes of 1 MiB", packed.Len())
	}
}
