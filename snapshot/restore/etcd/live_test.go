package etcd

import (
	"context"
	"fmt"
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
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/snapshot/etcdfile"
)

const fakeRevision = 500

// fakeEtcd serves fixed keys at fakeRevision.
type fakeEtcd struct {
	pb.UnimplementedKVServer
	pb.UnimplementedLeaseServer
	pb.UnimplementedAuthServer
	pb.UnimplementedMaintenanceServer
	// snapshot is nil if etcd has no users.
	snapshot []byte
	items    []*mvccpb.KeyValue
	leases   map[int64]int64
	// before may reject a request. It runs with mu held.
	before func(ctx context.Context, request any) error

	mu     sync.Mutex
	writes int64 // after fakeRevision
	logins int
}

func (f *fakeEtcd) serve(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	s := grpc.NewServer(grpc.UnaryInterceptor(func(ctx context.Context, r any, _ *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		if f.before != nil {
			if err := f.before(ctx, r); err != nil {
				return nil, err
			}
		}
		return handle(ctx, r)
	}))
	pb.RegisterKVServer(s, f)
	pb.RegisterLeaseServer(s, f)
	pb.RegisterAuthServer(s, f)
	pb.RegisterMaintenanceServer(s, f)
	go s.Serve(l)
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

func (f *fakeEtcd) Range(_ context.Context, r *pb.RangeRequest) (*pb.RangeResponse, error) {
	res := &pb.RangeResponse{Header: &pb.ResponseHeader{Revision: fakeRevision + f.writes}}
	if r.CountOnly {
		return res, nil
	}
	if r.KeysOnly { // the later writes have deleted all keys
		res.Kvs = slices.DeleteFunc(slices.Clone(f.items), func(it *mvccpb.KeyValue) bool {
			return f.writes > 0 || string(it.Key) != string(r.Key)
		})
		return res, nil
	}
	if r.Revision != fakeRevision || r.Limit == 0 {
		return nil, status.Errorf(codes.Internal, "a page of %d keys at revision %d", r.Limit, r.Revision)
	}
	rest := slices.DeleteFunc(slices.Clone(f.items), func(it *mvccpb.KeyValue) bool { return string(it.Key) < string(r.Key) })
	res.Kvs, res.More = rest[:min(len(rest), int(r.Limit))], len(rest) > int(r.Limit)
	return res, nil
}

func (f *fakeEtcd) LeaseLeases(context.Context, *pb.LeaseLeasesRequest) (*pb.LeaseLeasesResponse, error) {
	res := &pb.LeaseLeasesResponse{}
	for id := range f.leases {
		res.Leases = append(res.Leases, &pb.LeaseStatus{ID: id})
	}
	return res, nil
}

func (f *fakeEtcd) LeaseTimeToLive(_ context.Context, r *pb.LeaseTimeToLiveRequest) (*pb.LeaseTimeToLiveResponse, error) {
	return &pb.LeaseTimeToLiveResponse{GrantedTTL: f.leases[r.ID], TTL: f.leases[r.ID] - 1}, nil
}

func (f *fakeEtcd) Authenticate(_ context.Context, r *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	if r.Name != "root" || r.Password != "secret" {
		return nil, rpctypes.ErrGRPCAuthFailed
	}
	f.logins++
	return &pb.AuthenticateResponse{Token: fmt.Sprint("token", f.logins)}, nil
}

func (f *fakeEtcd) UserList(context.Context, *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	return &pb.AuthUserListResponse{Users: make([]string, min(1, len(f.snapshot)))}, nil
}

func (f *fakeEtcd) RoleList(context.Context, *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	return &pb.AuthRoleListResponse{}, nil
}

func (f *fakeEtcd) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	left := uint64(len(f.snapshot))
	for part := range slices.Chunk(f.snapshot, 1000) {
		left -= uint64(len(part))
		stream.Send(&pb.SnapshotResponse{Blob: part, RemainingBytes: left})
	}
	return nil
}

func TestManyUsersComeThroughACheckedScratchFile(t *testing.T) {
	t.Parallel()
	users := map[string][]byte{}
	for i := range 300 { // they need branches, and the last ones more than a page each
		name := fmt.Sprintf("%03d", i)
		users[name] = []byte("\x0a\x03" + name + strings.Repeat("\x1a\x10a-role-of-a-user", i))
	}
	whole := withHash(boltFile(t, map[string]map[string][]byte{"key": {}, "meta": {}, "authUsers": users}))
	addr := (&fakeEtcd{snapshot: whole}).serve(t)
	s, err := dial(t, Config{}, addr)
	must(t, err)
	defer s.Close()
	for i, u := range s.Auth().Users {
		if len(u.Roles) == i {
			delete(users, string(u.Name))
		}
	}
	if len(users) > 0 {
		t.Errorf("%d users are missing or differ", len(users))
	}
	small := etcdfile.Disk{Dir: t.TempDir(), Available: func() int64 { return int64(len(whole) - 1) }}
	s, err = dial(t, Config{Scratch: small}, addr)
	wantError(t, s, err, "which can spare")
	s, err = dial(t, Config{}, (&fakeEtcd{snapshot: whole[:len(whole)-1]}).serve(t))
	wantError(t, s, err, "SHA-256")
}

func TestPasswordsOfARunningEtcdComeFromItsSnapshot(t *testing.T) {
	t.Parallel()
	whole := withHash(boltFile(t, map[string]map[string][]byte{
		"key": {}, "meta": {}, "auth": {"authEnabled": {1}}, "authUsers": {"root": []byte("\x0a\x04root\x12\x04hash")},
	}))
	s, err := dial(t, Config{}, (&fakeEtcd{snapshot: whole}).serve(t))
	must(t, err)
	defer s.Close()
	if a := s.Auth(); !a.Enabled || len(a.Users) != 1 || string(a.Users[0].Password) != "hash" {
		t.Errorf("got %v", a)
	}
	truncated := (&fakeEtcd{snapshot: whole[:1000]}).serve(t)
	s, err = dial(t, Config{}, truncated)
	wantError(t, s, err, "--without-users")
	s, err = dial(t, Config{WithoutUsers: true}, truncated)
	wantEntries(t, s, err, "revision 500")
}

func dial(t *testing.T, cfg Config, endpoints ...string) (*Source, error) {
	t.Helper()
	cfg.Endpoints, cfg.Timeout = endpoints, time.Minute
	return Dial(t.Context(), cfg, limits)
}

func TestPagesSurviveBigResponsesAndAFailedMember(t *testing.T) {
	t.Parallel()
	var items []*mvccpb.KeyValue
	var want []string
	for i := range 200 {
		key := fmt.Sprintf("%03d%s", i/2, strings.Repeat("\x00", i%2)) // nothing lies between the keys of a pair
		items, want = append(items, item(key, "v", 2, 3, 2)), append(want, fmt.Sprintf("%q=v 2 3 v2", key))
	}
	failing := &fakeEtcd{items: items, before: func(_ context.Context, r any) error {
		if page, ok := r.(*pb.RangeRequest); ok && string(page.Key) > "03" {
			return rpctypes.ErrGRPCNoLeader
		}
		return nil
	}}
	small := &fakeEtcd{items: items, writes: 3, before: func(_ context.Context, r any) error {
		if page, ok := r.(*pb.RangeRequest); ok && page.Limit > 5 {
			return status.Error(codes.ResourceExhausted, "message larger than max")
		}
		return nil
	}}
	s, err := dial(t, Config{}, failing.serve(t), "HTTP://"+small.serve(t)+"/")
	wantEntries(t, s, err, append(want, "revision 500")...)
}

func TestLeasesAndLaterWrites(t *testing.T) {
	t.Parallel()
	// Without a later write, etcd has lost the lease 9 and keeps its key. With one, the lease has ended.
	for writes, unknown := range []string{`"b"= 3 3 v1`, `"b"= 3 3 v1 lease 9 1s`} {
		f := &fakeEtcd{items: []*mvccpb.KeyValue{leased("a", 2, -7), leased("b", 3, 9)}, leases: map[int64]int64{-7: 60, 8: 3600}}
		s, err := dial(t, Config{}, f.serve(t))
		must(t, err)
		f.mu.Lock()
		f.writes = int64(writes)
		f.mu.Unlock()
		if rev, err := s.Newest(); err != nil || int(rev) != fakeRevision+writes {
			t.Errorf("the newest revision after %d writes is %d: %v", writes, rev, err)
		}
		wantEntries(t, s, nil, `"a"= 2 2 v1 lease -7 1m0s`, unknown, `""= 0 0 v0 lease 8 1h0m0s`, "revision 500")
	}
}

func TestLoginIsRepeatedWhenItsTokenExpires(t *testing.T) {
	t.Parallel()
	f := &fakeEtcd{items: []*mvccpb.KeyValue{item("a", "1", 2, 2, 1)}, before: func(ctx context.Context, r any) error {
		_, login := r.(*pb.AuthenticateRequest)
		page, _ := r.(*pb.RangeRequest)
		switch token := metadata.ValueFromIncomingContext(ctx, "token"); {
		case login:
		case len(token) == 0:
			return rpctypes.ErrGRPCUserEmpty
		case token[0] == "token1" && page.GetLimit() > 0:
			return rpctypes.ErrGRPCInvalidAuthToken
		}
		return nil
	}}
	addr := f.serve(t)
	s, err := dial(t, Config{User: "root", Password: "secret"}, addr)
	wantEntries(t, s, err, `"a"=1 2 2 v1`, "revision 500")
	s, err = dial(t, Config{User: "root", Password: "wrong"}, addr)
	wantError(t, s, err, "authentication failed")
	s, err = dial(t, Config{}, addr)
	wantError(t, s, err, "--etcd-user")
}

func TestMemberMayLearnOfALoginLate(t *testing.T) {
	t.Parallel()
	uses := map[string]int{}
	f := &fakeEtcd{items: []*mvccpb.KeyValue{item("a", "1", 2, 2, 1)}, before: func(ctx context.Context, _ any) error {
		for _, token := range metadata.ValueFromIncomingContext(ctx, "token") {
			uses[token]++
			if uses[token] < 3 {
				return rpctypes.ErrGRPCInvalidAuthToken
			}
		}
		return nil
	}}
	s, err := dial(t, Config{User: "root", Password: "secret"}, f.serve(t))
	wantEntries(t, s, err, `"a"=1 2 2 v1`, "revision 500")
}

func TestLiveErrorsNameTheCause(t *testing.T) {
	t.Parallel()
	addr := (&fakeEtcd{before: func(_ context.Context, r any) error {
		if page, ok := r.(*pb.RangeRequest); ok && page.Revision != 0 {
			return rpctypes.ErrGRPCCompacted
		}
		return nil
	}}).serve(t)
	for endpoint, want := range map[string]string{
		addr:                     "compacted etcd during the import",
		"https://" + addr:        "check the address, http:// or https://",
		"ftp://" + addr:          "must be HOST:PORT",
		"http://" + addr + "/v3": "must be HOST:PORT",
	} {
		s, err := dial(t, Config{}, endpoint)
		wantError(t, s, err, want)
	}
}
