package etcdapi

import (
	"context"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// Authenticate checks that the password is a valid token, and returns it as the token for further calls. It ignores the name.
func (a adminService) Authenticate(ctx context.Context, req *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	x := exchangeOf(ctx)
	r := x.request
	r.Open, r.Token, r.Certificate = false, input.Secret(req.GetPassword()), ""
	c, err := a.admitCall(ctx, x.conn, r)
	if err != nil {
		if kv.AsError(err).Code == kv.CodeUnauthenticated {
			return nil, rpctypes.ErrGRPCAuthFailed
		}
		return nil, etcdError(err) // as a status it is not audited again
	}
	defer c.End()
	id, err := c.Session.Identity(ctx)
	if err == nil && id.Name == "" {
		err = rpctypes.ErrGRPCAuthNotEnabled
	}
	return &pb.AuthenticateResponse{Header: a.header(0), Token: r.Token}, err
}

func (a adminService) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	id, err := callOf(ctx).Session.Identity(ctx)
	return &pb.AuthStatusResponse{Header: a.header(0), Enabled: id.Name != "", AuthRevision: 1}, err
}
