package etcdapi_test

import (
	"errors"
	"io"
	"slices"
	"testing"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/blackbox"
)

// openRenewals opens a stream and sends a renewal for each id.
func openRenewals(t *testing.T, c *clientv3.Client, ids ...int64) pb.Lease_LeaseKeepAliveClient {
	t.Helper()
	stream, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseKeepAlive(withinAMinute(t))
	for i := 0; i < len(ids) && err == nil; i++ {
		err = stream.Send(&pb.LeaseKeepAliveRequest{ID: ids[i]})
	}
	if err != nil && !errors.Is(err, io.EOF) { // Recv tells why the stream has ended
		t.Fatal(err)
	}
	return stream
}

func TestGrantFollowsEtcdsRules(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	for _, g := range []struct {
		id, ttl, granted int64
		err              error
	}{
		{1, 1, 2, nil},
		{2, -7, 2, nil},
		{-5, 600, 600, nil},
		{-5, 600, 0, rpctypes.ErrGRPCLeaseExist},
		{3, 9_000_000_000, 9_000_000_000, nil},
		{4, 9_000_000_001, 0, rpctypes.ErrGRPCLeaseTTLTooLarge},
	} {
		resp, err := pb.NewLeaseClient(c.ActiveConnection()).LeaseGrant(withinAMinute(t), &pb.LeaseGrantRequest{ID: g.id, TTL: g.ttl})
		if !errors.Is(err, g.err) || resp.GetTTL() != g.granted || err == nil && resp.GetID() != g.id {
			t.Errorf("%+v: %v, %v", g, resp, err)
		}
	}
}

func TestRevokeDeletesTheKeysInOrder(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx := withinAMinute(t)
	l, err := c.Grant(ctx, 600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := c.Txn(ctx).Then(clientv3.OpPut("b", "", clientv3.WithLease(l.ID)), clientv3.OpPut("a", "", clientv3.WithLease(l.ID))).Commit(); err != nil {
		t.Fatal(err)
	}
	if r, err := c.TimeToLive(ctx, l.ID, clientv3.WithAttachedKeys()); err != nil || r.GrantedTTL != 600 || r.TTL < 500 || len(r.Keys) != 2 {
		t.Errorf("time to live: %+v, %v", r, err)
	}
	if r, err := c.Leases(ctx); err != nil || len(r.Leases) != 1 || r.Leases[0].ID != l.ID {
		t.Errorf("leases: %+v, %v", r, err)
	}
	w := openWatches(t, c)
	w.create(&pb.WatchCreateRequest{})
	w.want("0@2 created")
	if r, err := c.Revoke(ctx, l.ID); err != nil || r.Header.GetRevision() != 3 {
		t.Fatalf("revoke: %v, %v", r, err)
	}
	w.want("0@3 DELETE:a:3 DELETE:b:3")
	if r, err := c.TimeToLive(ctx, l.ID); err != nil || r.TTL != -1 {
		t.Errorf("time to live after the end: %+v, %v", r, err)
	}
	if _, err := c.Revoke(ctx, l.ID); !errors.Is(err, rpctypes.ErrLeaseNotFound) {
		t.Errorf("second revoke: %v", err)
	}
}

func TestBurstOfRenewalsIsAnsweredInOrder(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(c *config.Config, _ *node.Options) { c.MaxInflightBytes = 256 << 10 }) // far fewer slots than renewals
	l, err := c.Grant(withinAMinute(t), 120)
	if err != nil {
		t.Fatal(err)
	}
	var ids []int64
	for unknown := range int64(500) {
		ids = append(ids, int64(l.ID), unknown)
	}
	stream := openRenewals(t, c, ids...)
	if err := stream.CloseSend(); err != nil {
		t.Fatal(err)
	}
	for i, id := range ids {
		if r, err := stream.Recv(); err != nil || r.GetID() != id || r.GetTTL() != int64(120*(1-i%2)) {
			t.Fatalf("renewal %d, of lease %d: %v, %v", i, id, r, err)
		}
	}
	if r, err := stream.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("after the last renewal: %v, %v", r, err)
	}
}

func TestRepeatedRequestsShareRenewals(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	l, err := c.Grant(withinAMinute(t), 120)
	if err != nil {
		t.Fatal(err)
	}
	const requests = 2000
	stream := openRenewals(t, c, slices.Repeat([]int64{int64(l.ID)}, requests)...)
	for range requests {
		if r, err := stream.Recv(); err != nil || r.GetTTL() != 120 {
			t.Fatalf("%v, %v", r, err)
		}
	}
	renewals, _, err := blackbox.Metric(t.Context(), "http://"+n.EtcdAddr(), "sett_lease_renewals_total")
	if err != nil || renewals == 0 || renewals >= requests {
		t.Errorf("%v renewals for %d requests, %v", renewals, requests, err)
	}
}

func TestRejectedRenewalDoesNotEndTheLease(t *testing.T) {
	t.Parallel()
	_, c := start(t, func(c *config.Config, _ *node.Options) { c.LimitRequests = 2 })
	l, err := c.Grant(withinAMinute(t), 120)
	if err != nil {
		t.Fatal(err)
	}
	for stream := openRenewals(t, c); ; {
		_ = stream.Send(&pb.LeaseKeepAliveRequest{ID: int64(l.ID)}) // Recv tells why the stream has ended
		r, err := stream.Recv()
		if status.Code(err) == codes.Unavailable {
			return
		}
		if err != nil || r.GetTTL() != 120 {
			t.Fatalf("%v, %v", r, err)
		}
	}
}

func TestLeasesAreListedInTheOrderOfTheirExpiry(t *testing.T) {
	t.Parallel()
	_, c := start(t)
	ctx, leases := withinAMinute(t), pb.NewLeaseClient(c.ActiveConnection())
	for id, ttl := range map[int64]int64{1: 3000, 2: 1000, 3: 2000} {
		if _, err := leases.LeaseGrant(ctx, &pb.LeaseGrantRequest{ID: id, TTL: ttl}); err != nil {
			t.Fatal(err)
		}
	}
	if r, err := c.Leases(ctx); err != nil || len(r.Leases) != 3 || r.Leases[0].ID != 2 || r.Leases[1].ID != 3 {
		t.Errorf("got %v, %v; want the leases 2, 3 and 1", r, err)
	}
}

func TestTimeToLiveIsLessThanTheGrantedTime(t *testing.T) {
	_, c := start(t)
	ctx := withinAMinute(t)
	l, err := c.Grant(ctx, 600)
	wantError(t, err, nil)
	for range 200 { // some pairs fall into one millisecond
		wantError(t, errorOf(c.KeepAliveOnce(ctx, l.ID)), nil)
		if r, err := c.TimeToLive(ctx, l.ID); err != nil || r.TTL >= 600 {
			t.Fatalf("time to live: %+v, %v", r, err)
		}
	}
}
