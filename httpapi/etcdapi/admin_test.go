package etcdapi_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
)

func TestMaintenanceOfOneNode(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	ctx, addr := withinAMinute(t), n.EtcdAddr()
	st, err := c.Status(ctx, addr)
	if err != nil || st.Leader == 0 || st.Leader != st.Header.MemberId || st.Header.ClusterId == 0 || st.DbSize == 0 || len(st.Errors) > 0 {
		t.Errorf("status: %v, %v", st, err)
	}
	if alarms, err := c.AlarmList(ctx); err != nil || len(alarms.Alarms) > 0 {
		t.Errorf("alarms: %v, %v", alarms, err)
	}
	if _, err := c.Defragment(ctx, addr); err != nil {
		t.Error(err)
	}
	hash := func(rev int64) uint32 {
		t.Helper()
		resp, err := c.HashKV(ctx, addr, rev)
		if err != nil {
			t.Fatal(err)
		}
		return resp.Hash
	}
	if hash(0) == 0 {
		t.Error("an empty store has the hash 0, which the gateway omits")
	}
	if _, err := c.Downgrade(ctx, clientv3.DowngradeEnable, "3.6"); !errors.Is(err, rpctypes.ErrInvalidDowngradeTargetVersion) {
		t.Errorf("a downgrade: %v", err)
	}
	wantPut(t, c, "a", nil)
	first := hash(0)
	if wantPut(t, c, "a", nil); hash(0) == first || hash(2) != first {
		t.Errorf("revision 2 had the hash %d and has %d; revision 3 has %d", first, hash(2), hash(0))
	}
	if _, err := c.HashKV(ctx, addr, 9); !errors.Is(err, rpctypes.ErrFutureRev) {
		t.Errorf("the hash of a future revision: %v", err)
	}
}

func TestMembersUntilTheQuorumIsLost(t *testing.T) {
	long.Test(t)
	n1, c1 := start(t, steady)
	join := func(id string) (*node.Node, *clientv3.Client) {
		return start(t, steady, func(c *config.Config, _ *node.Options) {
			c.ID, c.BootstrapExpect, c.Join = id, 0, []string{n1.GossipAddr()}
		})
	}
	n3, _ := join("n3")
	n2, c2 := join("n2")
	ctx := withinAMinute(t)
	await := func(what string, done func() bool) {
		t.Helper()
		for ; !done(); wait.For(ctx, 20*time.Millisecond) {
			if ctx.Err() != nil {
				t.Fatalf("waited a minute for %s", what)
			}
		}
	}
	members := func() []*pb.Member {
		t.Helper()
		list, err := c2.MemberList(ctx, clientv3.WithSerializable())
		if err != nil || len(list.Members) != 3 {
			t.Fatalf("members: %v, %v", list, err)
		}
		slices.SortFunc(list.Members, func(a, b *pb.Member) int { return strings.Compare(a.Name, b.Name) })
		for i, n := range []*node.Node{n1, n2, n3} {
			if m := list.Members[i]; !slices.Equal(m.ClientURLs, []string{"http://" + n.EtcdAddr()}) {
				t.Errorf("member %v lacks the address %s", m, n.EtcdAddr())
			}
		}
		return list.Members
	}
	await("all members to vote", func() bool { return !slices.ContainsFunc(members(), (*pb.Member).GetIsLearner) })
	await("a put", func() bool { _, err := c1.Put(ctx, "a", "1"); return err == nil })
	for _, c := range []*clientv3.Client{c1, c2} { // a hash does not wait for the put
		await("a get", func() bool { _, err := c.Get(ctx, "a"); return err == nil })
	}
	h1, err1 := c1.HashKV(ctx, n1.EtcdAddr(), 2)
	h2, err2 := c2.HashKV(ctx, n2.EtcdAddr(), 2)
	if err1 != nil || err2 != nil || h1.Hash != h2.Hash || h1.Header.ClusterId != h2.Header.ClusterId || h1.Header.MemberId == h2.Header.MemberId {
		t.Errorf("hashes: %v, %v; %v, %v", h1, err1, h2, err2)
	}
	await("the leader to reject a transfer to no member", func() bool {
		_, err := c1.MoveLeader(ctx, 7)
		return errors.Is(err, rpctypes.ErrBadLeaderTransferee)
	})
	await("a transfer to n2", func() bool { // after a stall, an election can undo it
		_, moveErr := c1.MoveLeader(ctx, members()[1].ID)
		st, err := c2.Status(ctx, n2.EtcdAddr())
		return moveErr == nil && err == nil && st.Leader == st.Header.MemberId
	})

	renewals, err := pb.NewLeaseClient(c2.ActiveConnection()).LeaseKeepAlive(clientv3.WithRequireLeader(ctx))
	if err := errors.Join(err, n1.Shutdown(ctx), n3.Shutdown(ctx)); err != nil {
		t.Fatal(err)
	}
	if _, err := renewals.Recv(); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("an idle stream that requires a leader: %v", err)
	}
	// A client that reconnects during an election gives up its watches if the new stream is rejected at once.
	begun := time.Now()
	if r := <-c2.Watch(clientv3.WithRequireLeader(ctx), "a"); !errors.Is(r.Err(), rpctypes.ErrNoLeader) || time.Since(begun) < time.Second {
		t.Errorf("a new stream that requires a leader: %v after %v", r.Err(), time.Since(begun))
	}
	if _, err := c2.Put(clientv3.WithRequireLeader(ctx), "a", "2"); !errors.Is(err, rpctypes.ErrNoLeader) {
		t.Errorf("a put that requires a leader: %v", err)
	}
	if _, err := c2.Put(ctx, "a", "2"); !errors.Is(err, rpctypes.ErrNoLeader) || ctx.Err() != nil {
		t.Errorf("a put with a far deadline: %v, want an error before that deadline", err)
	}
	members()
	unretried := pb.NewClusterClient(c2.ActiveConnection())
	if list, err := unretried.MemberList(ctx, &pb.MemberListRequest{Linearizable: true}); !errors.Is(err, rpctypes.ErrGRPCNoLeader) {
		t.Errorf("a linearizable member list: %v, %v", list, err)
	}
	w := newWeb(t, n2)
	w.want("GET /health", "", 503, `"health":"false"`)
	w.want("GET /health?serializable=true", "", 200, `"health":"true"`)
}
