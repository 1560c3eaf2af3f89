package etcdreplay

import (
	"bytes"
	"context"
	"encoding/base64"
	"slices"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
)

func changesUsers(r *pb.InternalRaftRequest) bool {
	return r.AuthEnable != nil || r.AuthDisable != nil || r.AuthUserAdd != nil || r.AuthUserChangePassword != nil ||
		r.AuthUserDelete != nil || r.AuthUserGrantRole != nil || r.AuthUserRevokeRole != nil || r.AuthRoleAdd != nil ||
		r.AuthRoleDelete != nil || r.AuthRoleGrantPermission != nil || r.AuthRoleRevokePermission != nil
}

// administer applies an administrator's change of users or roles.
func (s *Store) administer(ctx context.Context, r *pb.InternalRaftRequest) (err error) {
	a, changed := &s.Auth, false
	mayGo := func(name string) bool { return !a.Enabled || name != kv.Root }
	switch {
	case r.AuthEnable != nil: // it takes no revision
		a.Enabled = a.Enabled || slices.Contains(s.user(kv.Root).GetRoles(), kv.Root)
	case r.AuthDisable != nil:
		changed, a.Enabled = a.Enabled, false
	case r.AuthUserAdd != nil:
		q := r.AuthUserAdd
		if q.Name == "" || s.user(q.Name) != nil {
			break
		}
		u := &authpb.User{Name: []byte(q.Name), Options: q.Options}
		changed, err = setPassword(ctx, u, q.Password, q.HashedPassword)
		if changed {
			a.Users = append(a.Users, u)
		}
	case r.AuthUserChangePassword != nil:
		if q := r.AuthUserChangePassword; s.user(q.Name) != nil {
			changed, err = setPassword(ctx, s.user(q.Name), q.Password, q.HashedPassword)
		}
	case r.AuthUserDelete != nil:
		changed = mayGo(r.AuthUserDelete.Name) && remove(&a.Users, s.user(r.AuthUserDelete.Name))
	case r.AuthUserGrantRole != nil:
		u, role := s.user(r.AuthUserGrantRole.User), r.AuthUserGrantRole.Role
		changed = u != nil && (role == kv.Root || s.role(role) != nil) && !slices.Contains(u.Roles, role)
		if changed {
			u.Roles = slices.Sorted(slices.Values(append(u.Roles, role)))
		}
	case r.AuthUserRevokeRole != nil:
		q := r.AuthUserRevokeRole
		changed = s.user(q.Name) != nil && (mayGo(q.Name) || mayGo(q.Role)) && remove(&s.user(q.Name).Roles, q.Role)
	case r.AuthRoleAdd != nil:
		changed = r.AuthRoleAdd.Name != "" && s.role(r.AuthRoleAdd.Name) == nil
		if changed {
			a.Roles = append(a.Roles, &authpb.Role{Name: []byte(r.AuthRoleAdd.Name)})
		}
	case r.AuthRoleDelete != nil:
		changed = mayGo(r.AuthRoleDelete.Role) && s.deleteRole(r.AuthRoleDelete.Role)
	case r.AuthRoleGrantPermission != nil:
		changed, err = permit(s.role(r.AuthRoleGrantPermission.Name), r.AuthRoleGrantPermission.Perm)
	case r.AuthRoleRevokePermission != nil:
		q := r.AuthRoleRevokePermission
		for _, p := range slices.Clone(s.role(q.Role).GetKeyPermission()) {
			if bytes.Equal(p.Key, q.Key) && bytes.Equal(p.RangeEnd, q.RangeEnd) {
				changed = remove(&s.role(q.Role).KeyPermission, p)
			}
		}
	}
	if changed {
		a.Revision++
	}
	return err
}

func (s *Store) user(name string) *authpb.User { return named(s.Auth.Users, name) }
func (s *Store) role(name string) *authpb.Role { return named(s.Auth.Roles, name) }

func named[T interface{ GetName() []byte }](list []T, name string) (none T) {
	for _, x := range list {
		if string(x.GetName()) == name {
			return x
		}
	}
	return none
}

// remove removes x from a list, and reports whether x was there.
func remove[T comparable](list *[]T, x T) bool {
	n := len(*list)
	*list = slices.DeleteFunc(*list, func(y T) bool { return x == y })
	return len(*list) < n
}

func (s *Store) deleteRole(name string) bool {
	if !remove(&s.Auth.Roles, s.role(name)) {
		return false
	}
	for _, u := range s.Auth.Users {
		remove(&u.Roles, name)
	}
	return true
}

// setPassword stores the password of a request. etcd 3.4 logs it in plain text, and later versions log its hash.
func setPassword(ctx context.Context, u *authpb.User, plain, hashed string) (ok bool, err error) {
	hash, malformed := base64.StdEncoding.DecodeString(hashed)
	switch {
	case u.GetOptions().GetNoPassword():
		return true, nil
	case hashed == "" && plain != "":
		text, err := access.NewPasswords(access.LoginConfig{}).Hash(ctx, plain)
		if err != nil {
			return false, err
		}
		u.Password = []byte(text)
	case malformed == nil:
		u.Password = hash
	}
	return malformed == nil, nil
}

// permit gives a role a permission. As in etcd, it replaces only the first permission with the same key.
func permit(role *authpb.Role, p *authpb.Permission) (ok bool, err error) {
	switch {
	case role == nil || p == nil:
		return false, nil
	case len(p.Key) == 0 || rangeOf(p.Key, p.RangeEnd).Empty():
		return false, errVersions
	}
	byKey := func(a, b *authpb.Permission) int { return bytes.Compare(a.Key, b.Key) }
	i, found := slices.BinarySearchFunc(role.KeyPermission, p, byKey)
	if found && bytes.Equal(role.KeyPermission[i].RangeEnd, p.RangeEnd) {
		role.KeyPermission[i] = p
	} else {
		role.KeyPermission = append(role.KeyPermission, p)
		slices.SortFunc(role.KeyPermission, byKey)
	}
	return true, nil
}
