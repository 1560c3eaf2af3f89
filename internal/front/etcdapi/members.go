package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
)

// MemberList lists the members that this node knows. It needs no quorum.
func (a adminService) MemberList(ctx context.Context, _ *pb.MemberListRequest) (*pb.MemberListResponse, error) {
	members := a.cfg.Store.Cluster(ctx).Members
	if len(members) == 0 { // the node has not joined yet, and clients would replace their endpoints by none
		return nil, rpctypes.ErrGRPCNoLeader
	}
	resp, scheme := &pb.MemberListResponse{Header: a.header(0)}, "http://"
	if a.cfg.SecurePeers {
		scheme = "https://"
	}
	for _, m := range members {
		member := &pb.Member{ID: numberOf(m.ServerID), Name: m.ID, PeerURLs: []string{scheme + m.RaftAddr}, IsLearner: !m.Voter}
		if url := a.cfg.ClientURL(m.ServerID); url != "" {
			member.ClientURLs = []string{url}
		}
		resp.Members = append(resp.Members, member)
	}
	return resp, nil
}
