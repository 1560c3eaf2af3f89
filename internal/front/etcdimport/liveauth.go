package etcdimport

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/front/etcdauth"
)

// snapshotStall is how long etcd may send no part of a snapshot.
const snapshotStall = 5 * time.Minute

func listUsers(ctx context.Context, api pb.AuthClient) (users, roles []string, err error) {
	u, err := api.UserList(ctx, &pb.AuthUserListRequest{})
	if err != nil {
		return nil, nil, err
	}
	r, err := api.RoleList(ctx, &pb.AuthRoleListRequest{})
	return u.Users, r.GetRoles(), err
}

// Auth reads users and roles. Only a snapshot has the password hashes, so it downloads one unless etcd has neither.
func (c *Conn) Auth(ctx context.Context) (auth etcdauth.State, err error) {
	users, roles, err := listUsers(ctx, pb.NewAuthClient(c))
	if token := c.token.Load(); status.Code(err) == codes.Unimplemented && (token == nil || *token == "") {
		return auth, nil // other servers of etcd's API have no users
	} else if err != nil || len(users)+len(roles) == 0 {
		return auth, err
	}
	f := &file{path: "etcd's snapshot", tempDir: cmp.Or(c.client.cfg.TempDir, os.TempDir())}
	f.in, err = files.Unnamed(f.tempDir)
	if err != nil {
		return auth, err
	}
	defer f.close()
	if err := c.download(ctx, f); err != nil {
		return auth, err
	}
	err = f.guard(func() (err error) {
		err = f.open(ctx)
		if err == nil {
			auth, err = f.readAuth()
		}
		return err
	})
	return auth, err
}

// download writes a snapshot of the member.
func (c *Conn) download(ctx context.Context, to *file) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stall := time.AfterFunc(snapshotStall, cancel)
	defer stall.Stop()
	stream, err := pb.NewMaintenanceClient(c).Snapshot(ctx, &pb.SnapshotRequest{})
	for err == nil {
		var part *pb.SnapshotResponse
		if part, err = stream.Recv(); errors.Is(err, io.EOF) {
			return nil
		}
		stall.Reset(snapshotStall)
		if err := to.store(part); err != nil && c.client.imports {
			return fmt.Errorf("store etcd's snapshot (TMPDIR chooses another directory): %w", err)
		} else if err != nil {
			return fmt.Errorf("store etcd's snapshot: %w", err)
		}
	}
	return err
}

// store appends a part of a snapshot. It fails before the disk is full, because a node may have its data there.
func (f *file) store(part *pb.SnapshotResponse) error {
	if free, err := engine.FreeBytes(f.tempDir); err == nil && free < part.GetRemainingBytes() {
		return fmt.Errorf("it needs %d more bytes, and %s has %d free", part.GetRemainingBytes(), f.tempDir, free)
	}
	_, err := f.in.Write(part.GetBlob())
	return err
}
