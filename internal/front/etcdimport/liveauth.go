package etcdimport

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/front/etcdauth"
)

// snapshotStall is how long etcd may send no part of a snapshot.
const snapshotStall = 5 * time.Minute

// readAuth reads users and roles. Only a snapshot has the password hashes, so it downloads one unless etcd has neither.
func (l *live) readAuth() (auth etcdauth.State, err error) {
	n, err := call(l, func(ctx context.Context, conn *grpc.ClientConn) (int, error) {
		users, err := pb.NewAuthClient(conn).UserList(ctx, &pb.AuthUserListRequest{})
		if err != nil {
			return 0, err
		}
		roles, err := pb.NewAuthClient(conn).RoleList(ctx, &pb.AuthRoleListRequest{})
		return len(users.GetUsers()) + len(roles.GetRoles()), err
	})
	if status.Code(err) == codes.Unimplemented && l.token == "" { // other servers of etcd's API have no users
		return auth, nil
	} else if err != nil || n == 0 {
		return auth, err
	}
	f := &file{path: "etcd's snapshot"}
	if f.in, err = files.Unnamed(os.TempDir()); err != nil {
		return auth, err
	}
	defer f.close()
	if err := l.download(f.in); err != nil {
		return auth, err
	}
	err = f.guard(func() (err error) {
		if err = f.open(l.ctx); err == nil {
			auth, err = f.readAuth()
		}
		return err
	})
	return auth, err
}

// download writes a snapshot of the endpoint in use.
func (l *live) download(to io.Writer) error {
	ctx, cancel := context.WithCancel(l.ctx)
	defer cancel()
	stall := time.AfterFunc(snapshotStall, cancel)
	defer stall.Stop()
	ctx, err := l.login(ctx)
	var stream pb.Maintenance_SnapshotClient
	if err == nil {
		stream, err = pb.NewMaintenanceClient(l.conns[l.at]).Snapshot(ctx, &pb.SnapshotRequest{})
	}
	for err == nil {
		var part *pb.SnapshotResponse
		if part, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		}
		stall.Reset(snapshotStall)
		if _, err := to.Write(part.GetBlob()); err != nil {
			return fmt.Errorf("store etcd's snapshot (TMPDIR chooses another directory): %w", err)
		}
	}
	return &requestError{l.cfg.Endpoints[l.at], err}
}
