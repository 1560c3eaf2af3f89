package etcdapi

import (
	"bytes"
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/kv"
)

// quorumPatience is how long a snapshot waits for a quorum. An election takes less time, and clients wait 5 s.
const quorumPatience = 3 * time.Second

// catchUpForSnapshot waits for all acknowledged writes, and returns the consistency that the snapshot still needs.
// etcd's recovery from a lost quorum begins with a snapshot of a survivor, so a node without a leader needs none.
func (s *Server) catchUpForSnapshot(ctx context.Context) kv.Consistency {
	patient, cancel := context.WithTimeout(ctx, quorumPatience)
	defer cancel()
	// OwnAccess is a linearizable read that needs no permission.
	switch _, _, err := callOf(ctx).Session.OwnAccess(patient); {
	case err == nil, errors.Is(err, kv.ErrStandby): // a learner of etcd serves snapshots too
	case s.hasLeader() || ctx.Err() != nil:
		return kv.Linearizable
	default:
		s.cfg.Logger.Warn("no quorum has confirmed this node's data, so a snapshot may lack the newest writes",
			"revision", s.cfg.Store.Revision(), "error", err)
	}
	return kv.Stale
}

// Snapshot sends a snapshot in etcd's format. The last message is its SHA-256.
func (a adminService) Snapshot(_ *pb.SnapshotRequest, stream pb.Maintenance_SnapshotServer) error {
	ctx := stream.Context()
	snap, err := callOf(ctx).Session.EtcdSnapshot(ctx, a.catchUpForSnapshot(ctx))
	// etcd's texts would hide the cause of these two errors. Callers without the permission for snapshots get its text from Admit.
	switch {
	case errors.Is(err, kv.ErrDiskFull):
		return status.Error(codes.ResourceExhausted, "sett: "+kv.AsError(err).Msg)
	case errors.Is(err, kv.ErrForbidden):
		return status.Error(codes.PermissionDenied, "sett: "+kv.AsError(err).Msg)
	case err != nil:
		return err
	}
	return snap.Write(&blobWriter{stream, uint64(snap.Size())})
}

// blobWriter sends each write as a message.
type blobWriter struct {
	stream pb.Maintenance_SnapshotServer
	left   uint64 // bytes before the SHA-256
}

func (w *blobWriter) Write(p []byte) (int, error) {
	w.left -= min(w.left, uint64(len(p)))
	return len(p), w.stream.Send(&pb.SnapshotResponse{RemainingBytes: w.left, Blob: bytes.Clone(p), Version: clusterVersion})
}
