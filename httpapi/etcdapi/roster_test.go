package etcdapi_test

import (
	"errors"
	"net"
	"slices"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/cluster/replica"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/request"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/node"
)

func listedMember(t *testing.T, c *clientv3.Client, id uint64) *pb.Member {
	t.Helper()
	list, err := c.MemberList(withinAMinute(t))
	if err != nil {
		t.Fatal(err)
	}
	found := slices.DeleteFunc(list.Members, func(m *pb.Member) bool { return m.ID != id })
	if len(found) != 1 {
		t.Fatalf("the members with the id %x are %v", id, found)
	}
	return found[0]
}

func TestUnstartedMembersCostNoQuorum(t *testing.T) {
	t.Parallel()
	n, c := start(t)
	ctx, first, second := withinAMinute(t), []string{"https://a:1", "https://b:1"}, []string{"http://c:1"}
	voter, err1 := c.MemberAdd(ctx, first)
	learner, err2 := c.MemberAddAsLearner(ctx, second)
	if err := errors.Join(err1, err2); err != nil || len(learner.Members) != 3 {
		t.Fatalf("added %v, %v", learner, err)
	}
	wantPut(t, c, "a", nil)
	if m := listedMember(t, c, voter.Member.ID); m.Name != "" || m.IsLearner || !slices.Equal(m.PeerURLs, first) {
		t.Errorf("the voter is %v", m)
	}
	self, raw := voter.Header.MemberId, pb.NewClusterClient(c.ActiveConnection())
	for i, tt := range []struct{ got, want error }{
		{errorOf(c.MemberAdd(ctx, []string{"http://b:1"})), rpctypes.ErrPeerURLExist},
		{errorOf(c.MemberAdd(ctx, listedMember(t, c, self).PeerURLs)), rpctypes.ErrPeerURLExist},
		{errorOf(raw.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://a"}})), rpctypes.ErrGRPCMemberBadURLs},
		{errorOf(c.MemberUpdate(ctx, voter.Member.ID, second)), rpctypes.ErrPeerURLExist},
		{errorOf(c.MemberUpdate(ctx, 1, []string{"http://d:1"})), rpctypes.ErrMemberNotFound},
		{errorOf(c.MemberPromote(ctx, self)), rpctypes.ErrMemberNotLearner},
		{errorOf(c.MemberPromote(ctx, voter.Member.ID)), rpctypes.ErrMemberNotLearner},
		{errorOf(c.MemberPromote(ctx, learner.Member.ID)), rpctypes.ErrMemberLearnerNotReady},
		{errorOf(c.MemberRemove(ctx, self)), rpctypes.ErrMemberNotEnoughStarted},
		{errorOf(c.MemberRemove(ctx, voter.Member.ID)), nil},
		{errorOf(c.MemberRemove(ctx, voter.Member.ID)), rpctypes.ErrMemberNotFound},
		{errorOf(c.MemberUpdate(ctx, learner.Member.ID, first)), nil},
	} {
		if !errors.Is(tt.got, tt.want) {
			t.Errorf("call %d: %v, want %v", i, tt.got, tt.want)
		}
	}
	waiting := n.Replica().Cluster(ctx).Unstarted
	if len(waiting) != 1 || waiting[0].RaftAddr != "a:1" {
		t.Fatalf("Sett lists the unstarted members %+v", waiting)
	}
	removal := replica.MemberChange{Remove: waiting[0].ID}
	if _, err := n.Replica().Own().ChangeMembers(ctx, removal, &request.Trace{}); err != nil ||
		n.Replica().Cluster(ctx).Unstarted != nil {
		t.Errorf("Sett's removal: %v", err)
	}
}

func TestMemberCallsNeedThePermission(t *testing.T) {
	t.Parallel()
	n := startNode(t)
	requireTokens(t, n)
	c := connect(t, n, func(c *clientv3.Config) { c.Username, c.Password = "shop", shopToken })
	ctx, urls := withinAMinute(t), []string{"http://a:1"}
	for i, err := range []error{
		errorOf(c.MemberAdd(ctx, urls)), errorOf(c.MemberUpdate(ctx, 1, urls)), errorOf(c.MemberPromote(ctx, 1)), errorOf(c.MemberRemove(ctx, 1)),
		errorOf(c.MoveLeader(ctx, 1)),
	} {
		if !errors.Is(err, rpctypes.ErrPermissionDenied) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}

func TestLearnerKeepsItsIDFromAdditionToRemoval(t *testing.T) {
	t.Parallel()
	n1, c1 := start(t, steady)
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	ctx, addr := withinAMinute(t), free.Addr().String()
	added, err := c1.MemberAddAsLearner(ctx, []string{"http://" + addr})
	if err := errors.Join(err, free.Close()); err != nil {
		t.Fatal(err)
	}
	id := added.Member.ID
	n2, c2 := start(t, steady, func(c *config.Config, _ *node.Options) {
		c.ID, c.BootstrapExpect, c.Join, c.RaftAddr, c.RaftAdvertise = "n2", 0, []string{n1.GossipAddr()}, addr, addr
	})
	if st, err := c2.Status(ctx, n2.EtcdAddr()); err != nil || st.Header.MemberId != id || !st.IsLearner {
		t.Errorf("the status of member %x: %v, %v", id, st, err)
	}
	if m := listedMember(t, c1, id); m.Name != "n2" || !m.IsLearner {
		t.Errorf("the learner is %v", m)
	}
	if _, err := c2.Get(ctx, "a", clientv3.WithSerializable()); err != nil {
		t.Error(err)
	}
	if _, err := pb.NewKVClient(c2.ActiveConnection()).Put(ctx, &pb.PutRequest{Key: []byte("a")}); !errors.Is(err, rpctypes.ErrGRPCNotSupportedForLearner) {
		t.Errorf("a put on the learner: %v", err)
	}
	for err = rpctypes.ErrMemberLearnerNotReady; errors.Is(err, rpctypes.ErrMemberLearnerNotReady); wait.For(ctx, 10*time.Millisecond) {
		_, err = c1.MemberPromote(ctx, id)
	}
	if err != nil || listedMember(t, c2, id).IsLearner {
		t.Fatalf("the promotion: %v", err)
	}
	wantPut(t, c2, "a", nil)
	// The leader removes itself.
	if left, err := c1.MemberRemove(ctx, added.Header.MemberId); err != nil || len(left.Members) != 1 || left.Members[0].ID != id {
		t.Fatalf("the removal: %v, %v", left, err)
	}
	if st, err := c2.Status(ctx, n2.EtcdAddr()); err != nil || st.Leader != id {
		t.Errorf("the status of member %x: %v, %v", id, st, err)
	}
}
