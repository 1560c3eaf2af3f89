package etcdapi

import (
	"context"
	"math"
	"math/rand/v2"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// memberID returns the id by which this API knows a server. It is 0 only for "".
func (s *Server) memberID(serverID string) uint64 { return s.cfg.Store.MemberNumber(serverID) }

// isLearner reports whether the member list shows this node as a learner.
func (s *Server) isLearner() bool {
	return s.cfg.Nonvoter() && !s.cfg.Store.MemberRecord(s.cfg.ServerID).ChosenVoter()
}

// awaitsPromotion reports whether this node was added as one of etcd's learners, and still is one. Unlike a read replica, it
// then refuses writes and linearizable reads of keys, and etcd's clients turn to another member.
func (s *Server) awaitsPromotion() bool {
	return s.cfg.Store.MemberRecord(s.cfg.ServerID).Learner && s.cfg.Nonvoter()
}

// MemberList lists the members. It needs a quorum only if the request is linearizable.
func (a adminService) MemberList(ctx context.Context, req *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	level := kv.Stale
	if req.GetLinearizable() {
		level = kv.Linearizable
	}
	roster, err := callOf(ctx).Session.Roster(ctx, level)
	if err != nil {
		return nil, err
	}
	return a.memberList(roster)
}

func (a adminService) memberList(roster []roster.Entry) (*pb.MemberListResponse, error) {
	if len(roster) == 0 { // the node has not joined yet, and clients would replace their endpoints by none
		return nil, rpctypes.ErrGRPCNoLeader
	}
	return &pb.MemberListResponse{Header: a.header(0), Members: a.members(roster)}, nil
}

func (a adminService) members(roster []roster.Entry) []*pb.Member {
	scheme := "http://"
	if a.cfg.SecurePeers {
		scheme = "https://"
	}
	out := make([]*pb.Member, len(roster))
	for i, e := range roster {
		m := &pb.Member{ID: e.Number, PeerURLs: e.PeerURLs, IsLearner: e.Learner}
		if started := e.RaftAddr != ""; started { // etcd's tools know an unstarted member by its empty name
			m.Name = e.Name
			if len(m.PeerURLs) == 0 {
				m.PeerURLs = []string{scheme + e.RaftAddr}
			}
		}
		if e.EtcdURL != "" {
			m.ClientURLs = []string{e.EtcdURL}
		}
		out[i] = m
	}
	return out
}

// changeMember makes a change, and returns the members afterwards.
func (a adminService) changeMember(ctx context.Context, action roster.Action, m roster.ListedMember) ([]*pb.Member, error) {
	roster, err := callOf(ctx).Session.ChangeRoster(ctx, roster.Change{Action: action, Member: m})
	return a.members(roster), err
}

// MemberAdd adds an unstarted member. This node picks the id, so that the leader recognizes a repeated request.
func (a adminService) MemberAdd(ctx context.Context, req *pb.MemberAddRequest) (*pb.MemberAddResponse, error) {
	if req.GetIsLearner() && a.cfg.Options.MaxLearners != nil {
		a.learners.Lock()
		defer a.learners.Unlock()
		if err := a.checkLearners(ctx); err != nil {
			return nil, err
		}
	}
	m := roster.ListedMember{Number: 1 + rand.Uint64N(math.MaxUint64), PeerURLs: req.GetPeerURLs(), Learner: req.GetIsLearner()}
	members, err := a.changeMember(ctx, roster.Add, m)
	return &pb.MemberAddResponse{Header: a.header(0), Member: &pb.Member{ID: m.Number, PeerURLs: m.PeerURLs, IsLearner: m.Learner}, Members: members}, err
}

// MemberPromote gives a vote to a learner that has caught up.
func (a adminService) MemberPromote(ctx context.Context, req *pb.MemberPromoteRequest) (*pb.MemberPromoteResponse, error) {
	members, err := a.changeMember(ctx, roster.Promote, roster.ListedMember{Number: req.GetID()})
	return &pb.MemberPromoteResponse{Header: a.header(0), Members: members}, err
}

// MemberRemove removes a member, unless that would cost the quorum.
func (a adminService) MemberRemove(ctx context.Context, req *pb.MemberRemoveRequest) (*pb.MemberRemoveResponse, error) {
	members, err := a.changeMember(ctx, roster.Remove, roster.ListedMember{Number: req.GetID()})
	return &pb.MemberRemoveResponse{Header: a.header(0), Members: members}, err
}

// MemberUpdate replaces a member's peer URLs. The cluster reaches a running member at its old address until it restarts at a new one.
func (a adminService) MemberUpdate(ctx context.Context, req *pb.MemberUpdateRequest) (*pb.MemberUpdateResponse, error) {
	members, err := a.changeMember(ctx, roster.Update, roster.ListedMember{Number: req.GetID(), PeerURLs: req.GetPeerURLs()})
	return &pb.MemberUpdateResponse{Header: a.header(0), Members: members}, err
}
