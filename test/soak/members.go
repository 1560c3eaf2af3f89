//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// etcdCall is an attempt of a step that uses etcd's API.
type etcdCall func(context.Context, *clientv3.Client) error

// viaEtcd calls f with a new client of n, and gives it 3 s.
func (r *run) viaEtcd(ctx context.Context, n *node, f etcdCall) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	client, err := r.etcdClient(ctx, n.EtcdAddr)
	if err != nil {
		return err
	}
	return f(ctx, client)
}

// insistViaEtcd retries f through random voters until it succeeds.
func (r *run) insistViaEtcd(ctx context.Context, what string, f etcdCall) error {
	return r.await(ctx, what, func(ctx context.Context) error { return r.viaEtcd(ctx, r.nodes[rand.IntN(r.voters)], f) })
}

// memberAt returns the member that has the peer address of n, or nil.
func memberAt(members []*pb.Member, n *node) *pb.Member {
	at := func(url string) bool { return strings.HasSuffix(url, "://"+n.RaftAddr) }
	if i := slices.IndexFunc(members, func(m *pb.Member) bool { return slices.ContainsFunc(m.PeerURLs, at) }); i >= 0 {
		return members[i]
	}
	return nil
}

// callMembers adds the spare node through etcd's API, beside the following faults. It is a learner that starts, is promoted
// and is removed, or a voter that never starts. All voters count as healthy meanwhile, so neither may cost the quorum.
func (r *run) callMembers(ctx context.Context, t target) (ending, error) {
	learner, done := t.rng.IntN(3) > 0, make(chan error, 1)
	r.say("    %s is added; as a learner that starts: %t", r.spare.ID, learner)
	var id uint64
	go func() {
		var err error
		if id, err = r.addSpare(ctx, learner); err == nil && learner {
			err = r.cycleSpare(ctx, id)
		}
		done <- err
	}()
	return func(ctx context.Context) (string, error) {
		if err := <-done; err != nil || learner {
			return "a learner started, was promoted and was removed", err
		}
		if err := r.expectSpare(ctx, &pb.Member{ID: id}); err != nil {
			return "", err
		}
		return "a voter was added, never started and was removed", r.removeMember(ctx, id)
	}, nil
}

// addSpare adds the address of the spare node, and returns the id of the new member.
func (r *run) addSpare(ctx context.Context, learner bool) (id uint64, err error) {
	err = r.insistViaEtcd(ctx, "MemberAdd", func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(ctx)
		if err != nil {
			return err
		}
		if m := memberAt(list.Members, r.spare); m != nil { // the response to an earlier attempt was lost
			id = m.ID
			return nil
		}
		add := client.MemberAdd
		if learner {
			add = client.MemberAddAsLearner
		}
		scheme, _, _ := strings.Cut(list.Members[0].PeerURLs[0], "://")
		added, err := add(ctx, []string{scheme + "://" + r.spare.RaftAddr})
		if err == nil {
			id = added.Member.ID
		}
		return err
	})
	return id, err
}

// cycleSpare starts the spare node, which was added as the learner id, promotes it and removes it.
func (r *run) cycleSpare(ctx context.Context, id uint64) error {
	r.spare.release()
	err := r.expectSpare(ctx, &pb.Member{ID: id, Name: r.spare.ID, IsLearner: true})
	if err == nil {
		err = r.insistViaEtcd(ctx, "MemberPromote", func(ctx context.Context, client *clientv3.Client) error {
			if r.spareIs(ctx, client, &pb.Member{ID: id, Name: r.spare.ID}) == nil {
				return nil
			}
			_, err := client.MemberPromote(ctx, id)
			return errors.Join(err, errors.New("it is not listed as a voter"))
		})
	}
	r.spare.hold() // a removed node may end by itself
	if err == nil {
		err = r.removeMember(ctx, id)
	}
	if err != nil {
		return err
	}
	r.spare.end(syscall.SIGKILL)
	return r.spare.wipe()
}

// expectSpare waits until the spare node is listed with the id, the name and the role of want.
func (r *run) expectSpare(ctx context.Context, want *pb.Member) error {
	return r.insistViaEtcd(ctx, "the added member", func(ctx context.Context, client *clientv3.Client) error { return r.spareIs(ctx, client, want) })
}

func (r *run) spareIs(ctx context.Context, client *clientv3.Client, want *pb.Member) error {
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	if m := memberAt(list.Members, r.spare); m.GetID() != want.ID || m.Name != want.Name || m.IsLearner != want.IsLearner {
		return fmt.Errorf("want the member {%v}, found {%v}", want, m)
	}
	return nil
}

// removeMember removes a member, and waits until it is not listed.
func (r *run) removeMember(ctx context.Context, id uint64) error {
	return r.insistViaEtcd(ctx, "MemberRemove", func(ctx context.Context, client *clientv3.Client) error {
		list, err := client.MemberList(ctx)
		if err != nil || !slices.ContainsFunc(list.Members, func(m *pb.Member) bool { return m.ID == id }) {
			return err
		}
		_, err = client.MemberRemove(ctx, id)
		return errors.Join(err, fmt.Errorf("the member %x is listed", id))
	})
}

// checkMemberIDs checks that etcd's API lists only the voters, and that each has kept its id unless it is a new server.
func (r *run) checkMemberIDs(ctx context.Context, client *clientv3.Client) error {
	list, err := client.MemberList(ctx)
	if err != nil {
		return err
	}
	if m := memberAt(list.Members, r.spare); m != nil && m.Name == "" { // a MemberAdd without a response has arrived late
		_, err := client.MemberRemove(ctx, m.ID)
		return errors.Join(err, errors.New("the spare node is an added member"))
	}
	for _, n := range r.nodes {
		m := memberAt(list.Members, n)
		if len(list.Members) != r.voters || m == nil || m.IsLearner || n.memberID != 0 && m.ID != n.memberID {
			return fmt.Errorf("%s was the member with ID:%d, and etcd's API lists %v", n.ID, n.memberID, list.Members)
		}
		n.memberID = m.ID
	}
	return nil
}
