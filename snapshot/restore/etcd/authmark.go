package etcd

import (
	"bufio"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// AuthMark changes with etcd's users and roles, and is cheap to read.
type AuthMark struct {
	enabled  bool
	revision uint64
	// listed is a hash of the users and roles, without passwords, of an etcd that doesn't show its revision.
	listed string
}

// CoversPasswords reports whether a new password changes the mark.
func (m AuthMark) CoversPasswords() bool { return m.listed == "" }

// AuthMark returns the current mark. last is an earlier result, or zero.
func (c *Conn) AuthMark(ctx context.Context, last AuthMark) (m AuthMark, err error) {
	api := pb.NewAuthClient(c)
	res, err := api.AuthStatus(ctx, &pb.AuthStatusRequest{})
	if status.Code(err) != codes.Unimplemented {
		return AuthMark{enabled: res.GetEnabled(), revision: res.GetAuthRevision()}, err
	}
	// etcd 3.4 has the revision only among the metrics, and its first releases not even there.
	if _, err := Newest(ctx, c); err != nil {
		return m, err
	}
	m.revision = c.metric(ctx, "etcd_debugging_auth_revision")
	if m.revision == 0 {
		m.listed, err = hashUsers(ctx, api)
		if err != nil {
			return m, err
		}
	}
	// Enabling authentication takes no revision, so only a login shows it. etcd logs each failed one.
	m.enabled = true
	if m == last {
		return m, nil
	}
	switch _, err = api.Authenticate(ctx, &pb.AuthenticateRequest{}); {
	case errors.Is(err, rpctypes.ErrGRPCAuthNotEnabled):
		m.enabled = false
	case !errors.Is(err, rpctypes.ErrGRPCAuthFailed):
		return m, err
	}
	return m, nil
}

// metric returns the value of one of the member's metrics, or 0 if it can't be read.
func (c *Conn) metric(ctx context.Context, name string) uint64 {
	ctx, cancel := context.WithTimeout(ctx, c.client.cfg.Timeout)
	defer cancel()
	res, err := c.get(ctx, "/metrics")
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	for lines := bufio.NewScanner(io.LimitReader(res.Body, maxResponseBytes)); lines.Scan(); {
		if text, ok := strings.CutPrefix(lines.Text(), name+" "); ok {
			value, _ := strconv.ParseFloat(text, 64) // 0 for another text
			return uint64(value)
		}
	}
	return 0
}

func hashUsers(ctx context.Context, api pb.AuthClient) (string, error) {
	users, roles, err := listUsers(ctx, api)
	if err != nil {
		return "", err
	}
	h := sha256.New()
	for _, name := range users {
		user, err := api.UserGet(ctx, &pb.AuthUserGetRequest{Name: name})
		if err != nil {
			return "", err
		}
		fmt.Fprintf(h, "user %q %q", name, user.Roles)
	}
	for _, name := range roles {
		role, err := api.RoleGet(ctx, &pb.AuthRoleGetRequest{Role: name})
		if err != nil {
			return "", err
		}
		fmt.Fprintf(h, "role %q %v", name, role.Perm)
	}
	return string(h.Sum(nil)), nil
}
