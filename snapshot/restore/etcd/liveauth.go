package etcd

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/settkv/sett/internal/storage/scratch"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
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

// requiresLogin reports whether etcd's authentication is on. If etcd does not tell, a given user is the sign of it.
func (c *Client) requiresLogin(ctx context.Context) bool {
	res, err := pb.NewAuthClient(c).AuthStatus(ctx, &pb.AuthStatusRequest{})
	return res.GetEnabled() || status.Code(err) == codes.PermissionDenied || err != nil && c.cfg.User != ""
}

// Auth reads users and roles. Only a snapshot has the password hashes, so it downloads one unless etcd has neither.
func (c *Conn) Auth(ctx context.Context) (auth etcdfile.Auth, err error) {
	users, roles, err := listUsers(ctx, pb.NewAuthClient(c))
	if token := c.token.Load(); status.Code(err) == codes.Unimplemented && (token == nil || *token == "") {
		return auth, nil // other servers of etcd's API have no users
	} else if err != nil || len(users)+len(roles) == 0 {
		return auth, err
	}
	spool, err := scratch.Open(c.client.cfg.Scratch.Dir)
	if err != nil {
		return auth, err
	}
	defer spool.Close()
	err = (&file{path: "etcd's snapshot"}).guard(func() error {
		err := c.download(ctx, spool)
		if err == nil {
			auth, err = readAuth((&pages{in: spool, left: maxMessageBytes}).each)
		}
		return err
	})
	return auth, err
}

// download stores a snapshot of the member, and checks the SHA-256 at its end.
func (c *Conn) download(ctx context.Context, to *scratch.File) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stall := time.AfterFunc(snapshotStall, cancel)
	defer stall.Stop()
	stream, err := pb.NewMaintenanceClient(c).Snapshot(ctx, &pb.SnapshotRequest{})
	sum := sha256.New()
	var end []byte // the last bytes, which are not in sum
	for err == nil {
		var part *pb.SnapshotResponse
		part, err = stream.Recv()
		stall.Reset(snapshotStall)
		if err := c.store(part, to); err != nil {
			return err
		}
		end = append(end, part.GetBlob()...)
		n, _ := sum.Write(end[:max(0, len(end)-sha256.Size)]) // it never fails
		end = slices.Delete(end, 0, n)
	}
	if !errors.Is(err, io.EOF) {
		return err
	}
	if !bytes.Equal(sum.Sum(nil), end) {
		return corrupt("it does not match its SHA-256")
	}
	return nil
}

// store appends a part of a snapshot. It fails unless the disk can also spare the bytes that remain after it.
func (c *Conn) store(part *pb.SnapshotResponse, to *scratch.File) error {
	disk := c.client.cfg.Scratch
	need, have := part.GetRemainingBytes()+uint64(len(part.GetBlob())), uint64(max(disk.Available(), 0))
	if have < need {
		return kv.Errorf(kv.CodeDiskFull, "etcd's snapshot needs %d MiB more in %s, which can spare %d MiB",
			need>>20+1, disk.Dir, have>>20)
	}
	_, err := to.Write(part.GetBlob())
	return err
}
