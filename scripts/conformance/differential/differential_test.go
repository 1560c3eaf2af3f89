// Package differential sends the same random requests to etcd and to a follower of Sett, and compares the responses.
// It avoids or levels only the differences that docs/etcd.md lists.
package differential

import (
	"cmp"
	"context"
	"flag"
	"math"
	"math/rand/v2"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/server/v3/embed"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/settkv/sett/scripts/conformance/rig"
)

var (
	seed  = flag.Uint64("seed", rand.Uint64(), "seed of the requests")
	steps = flag.Int("steps", 2000, "number of requests")
)

func TestSameResponsesAsEtcd(t *testing.T) {
	t.Log("-seed", *seed)
	p := pair{t, dial(t, startEtcd(t)), dial(t, follower(t))}
	g := &generator{Rand: rand.New(rand.NewPCG(*seed, 0)), rev: 1}
	for _, rev := range []int64{-1, 0, 0} {
		p.call("KV/Compact", &pb.CompactionRequest{Revision: rev}, &pb.CompactionResponse{})
	}
	for range *steps {
		switch n := g.IntN(100); {
		case n < 25:
			p.call("KV/Range", g.read(g.revision()), &pb.RangeResponse{})
		case n < 45:
			p.call("KV/Put", g.put(), &pb.PutResponse{})
		case n < 49:
			p.call("KV/DeleteRange", g.remove(true), &pb.DeleteRangeResponse{})
		case n < 91:
			p.call("KV/Txn", g.txn(1), &pb.TxnResponse{})
		case n < 92:
			if rev := g.revision(); p.call("KV/Compact", &pb.CompactionRequest{Revision: rev}, &pb.CompactionResponse{}) != 0 {
				p.watch(g, rev)
			}
		case n < 96:
			p.call("Lease/LeaseGrant", &pb.LeaseGrantRequest{ID: g.lease(), TTL: 3600}, &pb.LeaseGrantResponse{})
		case n < 97:
			p.call("Lease/LeaseRevoke", &pb.LeaseRevokeRequest{ID: g.lease()}, &pb.LeaseRevokeResponse{})
		default:
			p.watch(g, max(1, g.revision()))
		}
		g.rev = p.call("KV/Range", &pb.RangeRequest{Key: []byte{0}, RangeEnd: []byte{0}}, &pb.RangeResponse{})
	}
}

func startEtcd(t *testing.T) (endpoint string) {
	cfg, host := embed.NewConfig(), rig.Host()
	client, peer := []url.URL{{Scheme: "http", Host: host + ":12379"}}, []url.URL{{Scheme: "http", Host: host + ":12380"}}
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls, cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = client, client, peer, peer
	cfg.Dir, cfg.LogLevel, cfg.UnsafeNoFsync, cfg.InitialCluster = t.TempDir(), "fatal", true, cfg.InitialClusterFromName(cfg.Name)
	e, err := embed.StartEtcd(cfg)
	rig.Must(t, err)
	t.Cleanup(e.Close)
	<-e.Server.ReadyNotify()
	return client[0].String()
}

func follower(t *testing.T) (endpoint string) {
	c := rig.Start(t, 3)
	s, err := c.Client.Status(t.Context(), c.Endpoints[0])
	if rig.Must(t, err); s.Leader == s.Header.MemberId {
		return c.Endpoints[1]
	}
	return c.Endpoints[0]
}

func dial(t *testing.T, endpoint string) *grpc.ClientConn {
	conn, err := grpc.NewClient(strings.TrimPrefix(endpoint, "http://"), grpc.WithTransportCredentials(insecure.NewCredentials()))
	rig.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}

type pair struct {
	t          *testing.T
	etcd, sett *grpc.ClientConn
}

type response interface {
	proto.Message
	GetHeader() *pb.ResponseHeader
}

// call sends r to both servers, and returns the revision of the response. want must be empty.
func (p pair) call(method string, r proto.Message, want response) int64 {
	got := proto.CloneOf(want)
	wantErr := p.etcd.Invoke(p.t.Context(), "/etcdserverpb."+method, r, want)
	gotErr := p.sett.Invoke(p.t.Context(), "/etcdserverpb."+method, r, got)
	for _, h := range []*pb.ResponseHeader{want.GetHeader(), got.GetHeader()} {
		if h != nil {
			h.ClusterId, h.MemberId, h.RaftTerm = 0, 0, 0
		}
	}
	if !proto.Equal(want, got) || !proto.Equal(status.Convert(wantErr).Proto(), status.Convert(gotErr).Proto()) {
		p.t.Fatalf("%s %v\netcd: %v %v\nSett: %v %v", method, r, want, wantErr, got, gotErr)
	}
	return want.GetHeader().GetRevision()
}

// watch compares the events of a range from a revision on. It puts the first key of the range to mark their end.
func (p pair) watch(g *generator, from int64) {
	r := &pb.WatchCreateRequest{Key: []byte{0}, RangeEnd: []byte{0}, StartRevision: from, PrevKv: g.one(2)}
	if key := g.key(); key != nil && g.one(2) {
		r.Key, r.RangeEnd = key, pick(g, nil, []byte{0})
		r.Filters = pick(g, nil, []pb.WatchCreateRequest_FilterType{pb.WatchCreateRequest_NODELETE})
	}
	last := p.call("KV/Put", &pb.PutRequest{Key: r.Key}, &pb.PutResponse{})
	history := func(conn *grpc.ClientConn) *pb.WatchResponse {
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
		defer cancel()
		stream, err := pb.NewWatchClient(conn).Watch(ctx)
		rig.Must(p.t, err)
		rig.Must(p.t, stream.Send(&pb.WatchRequest{RequestUnion: &pb.WatchRequest_CreateRequest{CreateRequest: r}}))
		all := &pb.WatchResponse{}
		for !all.Canceled && (len(all.Events) == 0 || all.Events[len(all.Events)-1].Kv.ModRevision < last) {
			resp, err := stream.Recv()
			rig.Must(p.t, err)
			proto.Merge(all, resp)
		}
		all.Header = nil
		return all
	}
	if want, got := history(p.etcd), history(p.sett); !proto.Equal(want, got) {
		p.t.Fatalf("watch %v\netcd: %v\nSett: %v", r, want, got)
	}
}

// generator makes requests about a dozen keys, so that they collide. etcd's sort keeps the order of so few equal keys.
type generator struct {
	*rand.Rand
	rev int64 // the newest
}

func pick[T any](g *generator, from ...T) T { return from[g.IntN(len(from))] }

func (g *generator) one(in int) bool { return g.IntN(in) == 0 }
func (g *generator) lease() int64    { return pick[int64](g, 1, 2, -3, math.MaxInt64) }
func (g *generator) revision() int64 { return g.rev + 1 - g.Int64N(30) }

func (g *generator) key() []byte {
	if g.one(500) {
		return nil
	}
	return []byte(pick(g, "\x00", "a", "a\x00", "a/", "a/b", "a/b/c", "a/c", "a0", "b/", "b/\xff", "b0", "\xff"))
}

func (g *generator) end() []byte { return pick(g, nil, nil, []byte{0}, []byte("a0"), g.key(), g.key()) }

func (g *generator) value() []byte {
	if g.one(40) { // in pieces
		return slices.Concat(make([]byte, 70_000), []byte(pick(g, "", "x", "y")))
	}
	return []byte(pick(g, "", "x", "xy", "y", "z"))
}

// sometimes returns n or 0.
func (g *generator) sometimes(in int, n int64) int64 {
	if g.one(in) {
		return n
	}
	return 0
}

func (g *generator) read(rev int64) *pb.RangeRequest {
	bound := func() int64 { return g.sometimes(8, pick(g, g.revision(), g.revision(), -1)) }
	r := &pb.RangeRequest{
		Key: g.key(), RangeEnd: g.end(), Revision: g.sometimes(3, rev), Limit: g.sometimes(2, pick[int64](g, -1, 1, 2, 5, math.MaxInt64)),
		SortOrder: pb.RangeRequest_SortOrder(g.IntN(3) + int(g.sometimes(200, 3))), SortTarget: pb.RangeRequest_SortTarget(g.sometimes(2, g.Int64N(5))),
		KeysOnly: g.one(4), CountOnly: g.one(8),
		MinModRevision: bound(), MaxModRevision: bound(), MinCreateRevision: bound(), MaxCreateRevision: bound(),
	}
	if r.SortTarget != pb.RangeRequest_KEY && r.Limit > 0 { // without an order, etcd sorts after the limit
		r.SortOrder = cmp.Or(r.SortOrder, pb.RangeRequest_ASCEND)
	}
	return r
}

func (g *generator) put() *pb.PutRequest {
	r := &pb.PutRequest{Key: g.key(), PrevKv: g.one(2), IgnoreValue: g.one(12), IgnoreLease: g.one(12)}
	if !r.IgnoreValue || g.one(20) {
		r.Value = g.value()
	}
	if !r.IgnoreLease || g.one(20) {
		r.Lease = g.sometimes(4, g.lease())
	}
	return r
}

// remove makes a delete. etcd overlooks duplicate keys in one without an end, so that needs open.
func (g *generator) remove(open bool) *pb.DeleteRangeRequest {
	r := &pb.DeleteRangeRequest{Key: g.key(), RangeEnd: pick(g, nil, g.end()), PrevKv: g.one(2)}
	if !open && string(r.RangeEnd) == "\x00" {
		r.RangeEnd = []byte("\xff\xff")
	}
	return r
}

func (g *generator) compare() *pb.Compare {
	c := pick(g,
		&pb.Compare{Target: pb.Compare_VERSION, TargetUnion: &pb.Compare_Version{Version: g.Int64N(5) - 1}},
		&pb.Compare{Target: pb.Compare_CREATE, TargetUnion: &pb.Compare_CreateRevision{CreateRevision: pick(g, 0, -1, g.revision())}},
		&pb.Compare{Target: pb.Compare_MOD, TargetUnion: &pb.Compare_ModRevision{ModRevision: pick(g, 0, g.revision())}},
		&pb.Compare{Target: pb.Compare_LEASE, TargetUnion: &pb.Compare_Lease{Lease: g.sometimes(2, g.lease())}},
		&pb.Compare{Target: pb.Compare_VALUE, TargetUnion: &pb.Compare_Value{Value: g.value()}},
		&pb.Compare{Target: pb.Compare_CompareTarget(g.IntN(5))})
	c.Key, c.RangeEnd, c.Result = g.key(), g.end(), pb.Compare_CompareResult(g.IntN(4))
	return c
}

func (g *generator) txn(depth int) *pb.TxnRequest {
	r := &pb.TxnRequest{Success: g.ops(depth), Failure: g.ops(depth)}
	for range g.IntN(3) {
		r.Compare = append(r.Compare, g.compare())
	}
	return r
}

// ops makes a branch. It has one nested transaction at most, because etcd overlooks duplicate keys between two.
func (g *generator) ops(depth int) (ops []*pb.RequestOp) {
	for range g.IntN(4) {
		ops = append(ops, pick(g,
			&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.read(max(0, g.revision()))}},
			&pb.RequestOp{Request: &pb.RequestOp_RequestRange{RequestRange: g.read(0)}},
			&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.put()}},
			&pb.RequestOp{Request: &pb.RequestOp_RequestPut{RequestPut: g.put()}},
			&pb.RequestOp{Request: &pb.RequestOp_RequestDeleteRange{RequestDeleteRange: g.remove(false)}}))
	}
	if depth < 4 && g.one(3) {
		ops = slices.Insert(ops, g.IntN(len(ops)+1), &pb.RequestOp{Request: &pb.RequestOp_RequestTxn{RequestTxn: g.txn(depth + 1)}})
	}
	return ops
}
