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
	"github.com/settkv/sett/snapshot/etcdfile"
)

// adminService implements the services Cluster and Maintenance.
type adminService struct {
	*Server
	pb.UnimplementedClusterServer
	pb.UnimplementedMaintenanceServer
}

func (a adminService) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusResponse, error) {
	st := callOf(ctx).Session.Status()
	leader, _ := a.cfg.Store.Leader()
	size, quota := a.sizes(st.Disk)
	resp := &pb.StatusResponse{
		Header: a.header(st.Revision), Version: serverVersion, StorageVersion: clusterVersion, DowngradeInfo: &pb.DowngradeInfo{},
		Leader: a.memberID(leader.ServerID), RaftTerm: st.Term, RaftIndex: st.CommitIndex, RaftAppliedIndex: st.AppliedIndex, IsLearner: a.isLearner(),
		// All of the size counts as in use, because tools defragment a member if the two differ.
		DbSize: size, DbSizeInUse: size, DbSizeQuota: quota,
	}
	if resp.Leader == 0 {
		resp.Errors = append(resp.Errors, rpctypes.ErrNoLeader.Error())
	}
	if st.Standby.Warning != "" {
		resp.Errors = append(resp.Errors, "sett: "+st.Standby.Warning)
	}
	if st.Disk.Full || a.OverQuota() {
		resp.Errors = append(resp.Errors, (&pb.AlarmMember{MemberID: a.memberID(a.cfg.ServerID), Alarm: pb.AlarmType_NOSPACE}).String())
	}
	return resp, nil
}

// Alarm lists NOSPACE for each member whose disk is full, and for this one once its quota has rejected a put. The former
// ends with its cause, and the latter when it is disarmed.
func (a adminService) Alarm(ctx context.Context, req *pb.AlarmRequest) (*pb.AlarmResponse, error) {
	var ids []uint64
	own := a.memberID(a.cfg.ServerID)
	switch {
	case req.GetAction() == pb.AlarmRequest_ACTIVATE:
		return nil, status.Error(codes.Unimplemented, "sett: an alarm can't be raised by hand; it follows the state of a disk, which `sett status` shows")
	case req.GetAlarm() == pb.AlarmType_CORRUPT:
	case req.GetAction() == pb.AlarmRequest_GET:
		for _, id := range a.cfg.FullServers(ctx) {
			ids = append(ids, a.memberID(id))
		}
		if a.alarmBytes.Load() > 0 && !slices.Contains(ids, own) {
			ids = append(ids, own)
		}
	case req.GetAction() == pb.AlarmRequest_DEACTIVATE:
		if err := callOf(ctx).Session.Maintain(ctx, kv.PermissionCompact); err != nil {
			return nil, err
		}
		if req.GetAlarm() == pb.AlarmType_NOSPACE && req.GetMemberID() == own && a.alarmBytes.Swap(0) != 0 {
			ids = append(ids, own)
		}
	}
	resp := &pb.AlarmResponse{Header: a.header(0)}
	for _, id := range ids {
		resp.Alarms = append(resp.Alarms, &pb.AlarmMember{MemberID: id, Alarm: pb.AlarmType_NOSPACE})
	}
	return resp, nil
}

// Defragment returns once this node has removed the compacted history, which it also does by itself. So every token may ask
// for it, but a user needs the role root, as in etcd. The response has no header there either.
func (a adminService) Defragment(ctx context.Context, _ *pb.DefragmentRequest) (*pb.DefragmentResponse, error) {
	if err := callOf(ctx).Session.UserMay(ctx, kv.PermissionMembers); err != nil {
		return nil, err
	}
	_, err := a.cfg.Trim(ctx)
	return &pb.DefragmentResponse{}, cmp.Or(err, ctx.Err())
}

// Downgrade rejects every version, because no version of etcd reads Sett's data.
func (a adminService) Downgrade(_ context.Context, req *pb.DowngradeRequest) (*pb.DowngradeResponse, error) {
	if req.GetAction() == pb.DowngradeRequest_CANCEL {
		return nil, rpctypes.ErrGRPCNoInflightDowngrade
	}
	return nil, rpctypes.ErrGRPCInvalidDowngradeTargetVersion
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

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// emptyHash stands for a store without keys, because clients take 0 for a missing hash. etcd hashes the name of its bucket then.
var emptyHash = crc32.Checksum([]byte(etcdfile.KeyBucket), castagnoli)

// HashKV hashes this node's keys at a revision, without their history. It reads them all, so the caller must be allowed to.
func (a adminService) HashKV(ctx context.Context, req *pb.HashKVRequest) (*pb.HashKVResponse, error) {
	session := callOf(ctx).Session
	sc, err := session.Stream(ctx, kv.Scan{}, kv.ReadOptions{Consistency: kv.Stale, Revision: revisionOf(req.GetRevision())})
	if err != nil {
		return nil, err
	}
	defer sc.Close()
	floor := a.cfg.Floor()
	if req.GetRevision() > 0 && sc.Revision() < floor {
		return nil, rpctypes.ErrGRPCCompacted
	}
	hash := crc32.New(castagnoli)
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
	return &pb.HashKVResponse{Header: a.header(0), Hash: cmp.Or(hash.Sum32(), emptyHash), HashRevision: int64(sc.Revision()), CompactRevision: int64(floor)}, nil
}

func (a adminService) Hash(ctx context.Context, _ *pb.HashRequest) (*pb.HashResponse, error) {
	resp, err := a.HashKV(ctx, &pb.HashKVRequest{})
	return &pb.HashResponse{Header: a.header(kv.Revision(resp.GetHashRevision())), Hash: resp.GetHash()}, err
}
