package etcdapi

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/snapshot/etcdfile"
)

// authService implements the service Auth. A user is a token, and a role is a policy.
type authService struct {
	*Server
	pb.UnimplementedAuthServer
}

// Authenticate exchanges a user's password for a token. A password that is a valid token is returned, whatever the name is.
func (a authService) Authenticate(ctx context.Context, req *pb.AuthenticateRequest) (*pb.AuthenticateResponse, error) {
	x := exchangeOf(ctx)
	token, err := x.call.Login(ctx, req.GetName(), req.GetPassword())
	if err == nil {
		x.conn.Authenticate()
	}
	return &pb.AuthenticateResponse{Header: a.header(0), Token: token}, err
}

func (a authService) AuthStatus(ctx context.Context, _ *pb.AuthStatusRequest) (*pb.AuthStatusResponse, error) {
	enabled, revision, err := callOf(ctx).AuthStatus(ctx)
	return &pb.AuthStatusResponse{Header: a.header(0), Enabled: enabled, AuthRevision: revision}, err
}

// edit applies e. Its idempotency key lets the node retry it across a change of leader.
func (a authService) edit(ctx context.Context, e kv.AccessEdit) (*pb.ResponseHeader, error) {
	err := callOf(ctx).Session.ChangeAccess(ctx, kv.AccessChange{Edit: &e}, kv.Idempotency{Key: rand.Text()})
	return a.header(0), err
}

func (a authService) AuthEnable(ctx context.Context, _ *pb.AuthEnableRequest) (*pb.AuthEnableResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditEnable, Token: kv.Root})
	return &pb.AuthEnableResponse{Header: h}, err
}

func (a authService) AuthDisable(ctx context.Context, _ *pb.AuthDisableRequest) (*pb.AuthDisableResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditDisable})
	if err == nil {
		a.cfg.Logger.Warn("authentication is disabled, so every client has all permissions", "remote", callOf(ctx).Remote)
	}
	return &pb.AuthDisableResponse{Header: h}, err
}

// passwordHash returns the hash that a request has, or else that of its password.
func passwordHash(ctx context.Context, password, hashed string) (string, error) {
	if hashed == "" {
		return callOf(ctx).Session.HashPassword(ctx, password)
	}
	hash, err := base64.StdEncoding.DecodeString(hashed)
	if err != nil {
		return "", kv.NotApplied(kv.CodeInvalidArgument, "hashedPassword is not in base64; send the password instead")
	}
	return string(hash), nil
}

func (a authService) UserAdd(ctx context.Context, req *pb.AuthUserAddRequest) (_ *pb.AuthUserAddResponse, err error) {
	e := kv.AccessEdit{Kind: kv.EditAddUser, Token: req.GetName(), Hash: kv.RandomHash()}
	if e.Token == "" {
		return nil, rpctypes.ErrGRPCUserEmpty
	}
	if !req.GetOptions().GetNoPassword() {
		if e.Password, err = passwordHash(ctx, req.GetPassword(), req.GetHashedPassword()); err != nil {
			return nil, err
		}
	}
	h, err := a.edit(ctx, e)
	return &pb.AuthUserAddResponse{Header: h}, err
}

// UserChangePassword removes the password if the request has none, as etcd does.
func (a authService) UserChangePassword(ctx context.Context, req *pb.AuthUserChangePasswordRequest) (_ *pb.AuthUserChangePasswordResponse, err error) {
	e := kv.AccessEdit{Kind: kv.EditPassword, Token: req.GetName(), Hash: kv.RandomHash()}
	if e.Token == "" {
		return nil, rpctypes.ErrGRPCUserNotFound
	}
	if req.GetPassword() != "" || req.GetHashedPassword() != "" {
		if e.Password, err = passwordHash(ctx, req.GetPassword(), req.GetHashedPassword()); err != nil {
			return nil, err
		}
	}
	h, err := a.edit(ctx, e)
	return &pb.AuthUserChangePasswordResponse{Header: h}, err
}

func (a authService) UserDelete(ctx context.Context, req *pb.AuthUserDeleteRequest) (*pb.AuthUserDeleteResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditDeleteUser, Token: req.GetName()})
	return &pb.AuthUserDeleteResponse{Header: h}, err
}

func (a authService) UserGrantRole(ctx context.Context, req *pb.AuthUserGrantRoleRequest) (*pb.AuthUserGrantRoleResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditGrantPolicy, Token: req.GetUser(), Policy: req.GetRole()})
	return &pb.AuthUserGrantRoleResponse{Header: h}, err
}

func (a authService) UserRevokeRole(ctx context.Context, req *pb.AuthUserRevokeRoleRequest) (*pb.AuthUserRevokeRoleResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditRevokePolicy, Token: req.GetName(), Policy: req.GetRole()})
	return &pb.AuthUserRevokeRoleResponse{Header: h}, err
}

func (a authService) RoleAdd(ctx context.Context, req *pb.AuthRoleAddRequest) (*pb.AuthRoleAddResponse, error) {
	if req.GetName() == "" {
		return nil, rpctypes.ErrGRPCRoleEmpty
	}
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditAddPolicy, Policy: req.GetName()})
	return &pb.AuthRoleAddResponse{Header: h}, err
}

func (a authService) RoleDelete(ctx context.Context, req *pb.AuthRoleDeleteRequest) (*pb.AuthRoleDeleteResponse, error) {
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditDeletePolicy, Policy: req.GetRole()})
	return &pb.AuthRoleDeleteResponse{Header: h}, err
}

func (a authService) RoleGrantPermission(ctx context.Context, req *pb.AuthRoleGrantPermissionRequest) (*pb.AuthRoleGrantPermissionResponse, error) {
	rule := etcdfile.Rule(req.GetPerm())
	switch {
	case req.GetPerm() == nil:
		return nil, rpctypes.ErrGRPCPermissionNotGiven
	case len(req.GetPerm().GetKey()) == 0 || rule.Range.Empty() || rule.Rights == nil:
		return nil, rpctypes.ErrGRPCInvalidAuthMgmt
	}
	if err := checkNarrowing(ctx, req.GetName(), rule); err != nil {
		return nil, err
	}
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditGrantRange, Policy: req.GetName(), Rule: rule})
	return &pb.AuthRoleGrantPermissionResponse{Header: h}, err
}

// checkNarrowing returns an error if a grant is to take rights away that a prefix of the policy would go on giving. In
// etcd a grant replaces the permission of its range, and a role shows the prefix as such a permission.
func checkNarrowing(ctx context.Context, role string, grant kv.RangeRule) error {
	if len(grant.Rights) == len(etcdfile.Rule(&authpb.Permission{PermType: authpb.Permission_READWRITE}).Rights) {
		return nil
	}
	policies, _, err := callOf(ctx).Session.Access(ctx)
	i := slices.IndexFunc(policies, func(p kv.Policy) bool { return p.Name == role })
	if i < 0 {
		return err
	}
	lacks := func(right kv.Permission) bool { return !slices.Contains(grant.Rights, right) }
	for _, r := range policies[i].Rules {
		if kv.PrefixRange(r.Prefix) == grant.Range && slices.ContainsFunc(r.Rights, lacks) {
			return kv.NotApplied(kv.CodeConflict, "the role %.200q has more rights on this prefix, and would keep "+
				"them; change it with sett policy put", role)
		}
	}
	return nil
}

func (a authService) RoleRevokePermission(ctx context.Context, req *pb.AuthRoleRevokePermissionRequest) (*pb.AuthRoleRevokePermissionResponse, error) {
	rule := kv.RangeRule{Range: etcdfile.Rule(&authpb.Permission{Key: req.GetKey(), RangeEnd: req.GetRangeEnd()}).Range}
	h, err := a.edit(ctx, kv.AccessEdit{Kind: kv.EditRevokeRange, Policy: req.GetRole(), Rule: rule})
	return &pb.AuthRoleRevokePermissionResponse{Header: h}, err
}

func (a authService) UserList(ctx context.Context, _ *pb.AuthUserListRequest) (*pb.AuthUserListResponse, error) {
	_, tokens, err := callOf(ctx).Session.Access(ctx)
	resp := &pb.AuthUserListResponse{Header: a.header(0)}
	for _, t := range tokens {
		resp.Users = append(resp.Users, t.Name)
	}
	return resp, err
}

func (a authService) RoleList(ctx context.Context, _ *pb.AuthRoleListRequest) (*pb.AuthRoleListResponse, error) {
	policies, _, err := callOf(ctx).Session.Access(ctx)
	resp := &pb.AuthRoleListResponse{Header: a.header(0)}
	for _, p := range policies {
		resp.Roles = append(resp.Roles, p.Name)
	}
	return resp, err
}

// accessReader is Session.OwnAccess or Session.Access.
type accessReader func(context.Context) ([]kv.Policy, []kv.Token, error)

// readers returns the ways to find a user or a role. Everybody may see their own, and an administrator all.
func readers(ctx context.Context) []accessReader {
	return []accessReader{callOf(ctx).Session.OwnAccess, callOf(ctx).Session.Access}
}

func (a authService) UserGet(ctx context.Context, req *pb.AuthUserGetRequest) (*pb.AuthUserGetResponse, error) {
	for _, read := range readers(ctx) {
		_, tokens, err := read(ctx)
		if err != nil {
			return nil, err
		}
		if i := slices.IndexFunc(tokens, func(t kv.Token) bool { return t.Name == req.GetName() }); i >= 0 {
			return &pb.AuthUserGetResponse{Header: a.header(0), Roles: tokens[i].Policies()}, nil
		}
	}
	return nil, rpctypes.ErrGRPCUserNotFound
}

func (a authService) RoleGet(ctx context.Context, req *pb.AuthRoleGetRequest) (*pb.AuthRoleGetResponse, error) {
	for _, read := range readers(ctx) {
		policies, _, err := read(ctx)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(policies, func(p kv.Policy) bool { return p.Name == req.GetRole() })
		if i < 0 {
			continue
		}
		permissions, _ := etcdfile.Permissions(policies[i])
		if policies[i].Has(kv.PermissionSnapshots) { // it may use all keys; this is how etcd shows the role root
			permissions = []*authpb.Permission{{PermType: authpb.Permission_READWRITE, RangeEnd: []byte{0}}}
		}
		return &pb.AuthRoleGetResponse{Header: a.header(0), Perm: permissions}, nil
	}
	return nil, rpctypes.ErrGRPCRoleNotFound
}
