package etcdapi

import (
	"cmp"
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

// adminService implements the services Cluster and Maintenance, except for the omissions.
type adminService struct {
	*Server
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
}

// omission is a group of etcd's methods that Sett doesn't have. route and path are prefixes of theirs.
type omission struct{ route, path, instead string }

// omissions holds for the methods that describe doesn't know. The first one that matches applies.
var omissions = []omission{
	{"Cluster.MemberAdd", "cluster/member/add", "start the new node, which joins by itself (--initial-cluster-state=existing, or the setting join), or add it with `sett join`"},
	{"Cluster.MemberRemove", "cluster/member/remove", "remove a member with `sett remove`"},
	{"Cluster.MemberPromote", "cluster/member/promote", "promote a member with `sett promote`"},
	{"Cluster.MemberUpdate", "cluster/member/update", "restart the node with the new address, and the cluster follows it"},
	{"Maintenance.Snapshot", "maintenance/snapshot", "make a backup with `sett snapshot save`"},
	{"Maintenance.Downgrade", "maintenance/downgrade", "to return to an older version, restore a backup with `sett snapshot restore`"},
}

func (o omission) err() error {
	return status.Error(codes.Unimplemented, "sett: this method of etcd is not supported; "+o.instead)
}

func (a adminService) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st := callOf(ctx).Session.Status()
	leader, _ := a.cfg.Store.Leader()
	size := max(st.Disk.DataBytes, st.Disk.LiveBytes+st.Disk.HistoryBytes, 1)
	resp := &pb.StatusResponse{
		Header: a.header(st.Revision), Version: serverVersion, StorageVersion: clusterVersion, DowngradeInfo: &pb.DowngradeInfo{},
		Leader: a.memberID(leader.ServerID), RaftTerm: st.Term, RaftIndex: st.CommitIndex, RaftAppliedIndex: st.AppliedIndex, IsLearner: a.isLearner(),
		// All of the size counts as in use, because tools defragment a member if the two differ.
		DbSize: int64(size), DbSizeInUse: int64(size), DbSizeQuota: int64(size + st.Disk.FreeBytes),
	}
	if resp.Leader == 0 {
		resp.Errors = append(resp.Errors, rpctypes.ErrNoLeader.Error())
	}
	if st.Disk.Full {
		resp.Errors = append(resp.Errors, (&pb.AlarmMember{MemberID: a.memberID(a.cfg.ServerID), Alarm: pb.AlarmType_NOSPACE}).String())
	}
	return resp, nil
}

// Alarm lists NOSPACE for each member whose disk is full. An alarm ends with its cause, so a request to end it changes nothing.
func (a adminService) Alarm(ctx context.Context, req *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	resp := &pb.AlarmResponse{Header: a.header(0)}
	switch {
	case req.GetAction() == pb.AlarmRequest_ACTIVATE:
		return nil, omission{instead: "an alarm follows the state of a disk, which `sett status` shows"}.err()
	case req.GetAction() == pb.AlarmRequest_DEACTIVATE:
		return resp, callOf(ctx).Session.May(ctx, kv.PermissionMembers)
	case req.GetAction() == pb.AlarmRequest_GET && req.GetAlarm() != pb.AlarmType_CORRUPT:
		for _, id := range a.cfg.FullServers(ctx) {
			resp.Alarms = append(resp.Alarms, &pb.AlarmMember{MemberID: a.memberID(id), Alarm: pb.AlarmType_NOSPACE})
		}
	}
	return resp, nil
}

// Defragment has nothing to do, because Sett frees space as it runs.
func (a adminService) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	return &pb.DefragmentResponse{Header: a.header(0)}, callOf(ctx).Session.May(ctx, kv.PermissionMembers)
}

// MoveLeader transfers the leadership. Unlike in etcd, every member accepts it.
func (a adminService) MoveLeader(ctx context.Context, req *pb.MoveLeaderRequest) (*pb.MoveLeaderResponse, error) {
	members := a.cfg.Store.Cluster(ctx).Members
	i := slices.IndexFunc(members, func(m kv.Member) bool { return m.Voter && a.memberID(m.ServerID) == req.GetTargetID() })
	if i < 0 {
		return nil, rpctypes.ErrGRPCBadLeaderTransferee
	}
	_, err := callOf(ctx).Session.Transfer(ctx, &members[i].ID)
	return &pb.MoveLeaderResponse{Header: a.header(0)}, err
}

// HashKV hashes this node's keys at a revision, without their history. It reads them all, so the caller must be allowed to.
func (a adminService) HashKV(ctx context.Context, req *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	session := callOf(ctx).Session
	sc, err := session.Stream(ctx, kv.Scan{}, kv.ReadOptions{Consistency: kv.Stale, Revision: revisionOf(req.GetRevision())})
	if err != nil {
		return nil, err
	}
	defer sc.Close()
	hash := crc32.New(crc32.MakeTable(crc32.Castagnoli))
	var fields []byte
	for ctx.Err() == nil && sc.Next() {
		it := &sc.Entry().Item
		fields = fields[:0]
		for _, n := range [...]uint64{uint64(len(it.Key)), uint64(len(it.Value)), uint64(it.CreateRevision), uint64(it.ModRevision), it.Version, uint64(it.Lease)} {
			fields = binary.AppendUvarint(fields, n)
		}
		fields = append(fields, it.Key...)
		hash.Write(fields)
		hash.Write(it.Value)
	}
	if err := cmp.Or(ctx.Err(), sc.Err()); err != nil {
		return nil, err
	}
	return &pb.HashKVResponse{Header: a.header(0), Hash: hash.Sum32(), HashRevision: int64(sc.Revision()), CompactRevision: int64(session.Status().OldestRevision)}, nil
}

func (a adminService) Hash(ctx context.Context, _ *pb.HashRequest) (*pb.HashResponse, error) {
	resp, err := a.HashKV(ctx, &pb.HashKVRequest{})
	return &pb.HashResponse{Header: a.header(kv.Revision(resp.GetHashRevision())), Hash: resp.GetHash()}, err
}
