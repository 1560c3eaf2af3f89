package etcdsource

import (
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/procs"
)

// fakeEtcd is the state that the members of a cluster share.
type fakeEtcd struct {
	t *testing.T
	// responses go to one watch, which begins at the revision in starts.
	responses chan *pb.WatchResponse
	starts    chan int64
	// watch, if not nil, serves all watches instead.
	watch func(start int64, stream pb.Watch_WatchServer) error

	mu             sync.Mutex
	id             uint64
	rev, compacted int64
	members        []*pb.Member
	alarms         []*pb.AlarmMember
	items          []*mvccpb.KeyValue
	leases         map[int64]int64
	// index is 0 without a leader.
	index      uint64
	maxStreams uint32
	// authRevision is 0 for etcd 3.4.
	authRevision uint64
	silent       uint64         // a member
	calls        map[string]int // by method
}

func newEtcd(t *testing.T) *fakeEtcd {
	return &fakeEtcd{
		t: t, id: 0xc1, rev: 10, authRevision: 1, leases: map[int64]int64{}, calls: map[string]int{},
		responses: make(chan *pb.WatchResponse, 10), starts: make(chan int64, 10),
	}
}

func (e *fakeEtcd) with(do func()) {
	e.mu.Lock()
	defer e.mu.Unlock()
	do()
}

// count returns the calls of a method since the last count.
func (e *fakeEtcd) count(method string) (n int) {
	e.with(func() { n, e.calls[method] = e.calls[method], 0 })
	return n
}

type fakeMember struct {
	pb.UnimplementedWatchServer
	etcd *fakeEtcd
	id   uint64
	url  string
	stop func()
}

// serve serves the member id on a new address, which it does not advertise.
func (e *fakeEtcd) serve(id uint64) *fakeMember { return e.serveAt(id, procs.Addrs(e.t, 1)[0]) }

func (e *fakeEtcd) serveAt(id uint64, addr string) *fakeMember {
	l, err := net.Listen("tcp", addr)
	check.Must(e.t, err)
	m := &fakeMember{etcd: e, id: id, url: "http://" + l.Addr().String()}
	s := grpc.NewServer(grpc.UnaryInterceptor(m.respond), grpc.MaxConcurrentStreams(e.maxStreams))
	pb.RegisterKVServer(s, pb.UnimplementedKVServer{})
	pb.RegisterLeaseServer(s, pb.UnimplementedLeaseServer{})
	pb.RegisterAuthServer(s, pb.UnimplementedAuthServer{})
	pb.RegisterClusterServer(s, pb.UnimplementedClusterServer{})
	pb.RegisterMaintenanceServer(s, pb.UnimplementedMaintenanceServer{})
	pb.RegisterWatchServer(s, m)
	go s.Serve(l)
	m.stop = s.Stop
	e.t.Cleanup(s.Stop)
	return m
}

func (e *fakeEtcd) add(id uint64, peerURLs ...string) *fakeMember {
	m := e.serve(id)
	e.with(func() {
		e.members = append(e.members, &pb.Member{ID: id, ClientURLs: []string{m.url}, PeerURLs: peerURLs})
	})
	return m
}

func (m *fakeMember) respond(ctx context.Context, r any, info *grpc.UnaryServerInfo, h grpc.UnaryHandler) (any, error) {
	e := m.etcd
	e.mu.Lock()
	if e.silent == m.id {
		e.mu.Unlock()
		<-ctx.Done()
		return nil, context.DeadlineExceeded
	}
	defer e.mu.Unlock()
	e.calls[info.FullMethod]++
	header := &pb.ResponseHeader{ClusterId: e.id, MemberId: m.id, Revision: e.rev}
	switch r := r.(type) {
	case *pb.RangeRequest:
		if r.Revision != 0 && r.Revision < e.compacted {
			return nil, rpctypes.ErrGRPCCompacted
		}
		before := func(item *mvccpb.KeyValue) bool { return string(item.Key) < string(r.Key) }
		return &pb.RangeResponse{Header: header, Kvs: slices.DeleteFunc(slices.Clone(e.items), before)}, nil
	case *pb.StatusRequest:
		if e.index != 0 {
			return &pb.StatusResponse{Header: header, RaftIndex: e.index}, nil
		}
		return nil, rpctypes.ErrGRPCNoLeader
	case *pb.MemberListRequest:
		return &pb.MemberListResponse{Header: header, Members: e.members}, nil
	case *pb.AlarmRequest:
		e.alarms = slices.DeleteFunc(slices.Clone(e.alarms), func(a *pb.AlarmMember) bool { return a.MemberID == r.MemberID })
		if r.Action == pb.AlarmRequest_ACTIVATE {
			e.alarms = append(e.alarms, &pb.AlarmMember{MemberID: r.MemberID, Alarm: r.Alarm})
		}
		return &pb.AlarmResponse{Header: header, Alarms: e.alarms}, nil
	case *pb.LeaseLeasesRequest:
		res := &pb.LeaseLeasesResponse{}
		for id := range e.leases {
			res.Leases = append(res.Leases, &pb.LeaseStatus{ID: id})
		}
		return res, nil
	case *pb.LeaseTimeToLiveRequest:
		return &pb.LeaseTimeToLiveResponse{GrantedTTL: e.leases[r.ID]}, nil
	case *pb.AuthUserListRequest:
		return &pb.AuthUserListResponse{}, nil
	case *pb.AuthRoleListRequest:
		return &pb.AuthRoleListResponse{}, nil
	case *pb.AuthenticateRequest:
		return nil, rpctypes.ErrGRPCAuthNotEnabled
	case *pb.AuthStatusRequest:
		if e.authRevision != 0 {
			return &pb.AuthStatusResponse{AuthRevision: e.authRevision}, nil
		}
	}
	return h(ctx, r)
}

func (m *fakeMember) Watch(stream pb.Watch_WatchServer) error {
	r, err := stream.Recv()
	if err != nil {
		return err
	}
	if !r.GetCreateRequest().Fragment || metadata.ValueFromIncomingContext(stream.Context(), "hasleader") == nil {
		m.etcd.t.Error("the watch does not ask for fragments and a leader")
	}
	if m.etcd.watch != nil {
		return m.etcd.watch(r.GetCreateRequest().StartRevision, stream)
	}
	m.etcd.starts <- r.GetCreateRequest().StartRevision
	for {
		select {
		case res := <-m.etcd.responses:
			stream.Send(res)
		case <-stream.Context().Done():
			return nil
		}
	}
}

func openAt(t *testing.T, endpoints ...string) *Source {
	return openWith(t, patience{request: time.Minute, scan: time.Minute, idle: time.Minute}, endpoints...)
}

func openWith(t *testing.T, p patience, endpoints ...string) *Source {
	s, err := open(kv.StandbySource{Endpoints: endpoints}, "c1", etcdfile.Disk{}, p)
	check.Must(t, err)
	t.Cleanup(s.Close)
	return s
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want one with %q", err, text)
	}
}
