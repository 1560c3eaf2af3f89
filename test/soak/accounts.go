//go:build linux

package soak

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/settkv/sett/internal/wait"
)

// account is a user and a role with one name. Its changes end at the first that fails, because that one may arrive late.
type account struct {
	name   string
	acked  int // changes
	failed bool
}

// accountState says which parts of an account exist.
type accountState struct{ role, permission, user, grant bool }

// accountStates has the state after each number of changes.
var accountStates = []accountState{
	{},
	{role: true},
	{role: true, permission: true},
	{role: true, permission: true, user: true},
	{role: true, permission: true, user: true, grant: true},
	{role: true, permission: true, user: true},
	{role: true, permission: true},
	{},
}

// change makes the account's next change.
func (a account) change(ctx context.Context, client *clientv3.Client) (err error) {
	ctx, cancel := brief(ctx)
	defer cancel()
	switch a.acked {
	case 0:
		_, err = client.RoleAdd(ctx, a.name)
	case 1:
		_, err = client.RoleGrantPermission(ctx, a.name, a.name, a.name+"z", clientv3.PermissionType(clientv3.PermReadWrite))
	case 2:
		_, err = client.UserAddWithOptions(ctx, a.name, "", &clientv3.UserAddOptions{NoPassword: true})
	case 3:
		_, err = client.UserGrantRole(ctx, a.name, a.name)
	case 4:
		_, err = client.UserRevokeRole(ctx, a.name, a.name)
	case 5:
		_, err = client.UserDelete(ctx, a.name)
	default:
		_, err = client.RoleDelete(ctx, a.name)
	}
	return err
}

// check checks that a node has all acknowledged changes of the account, and at most the failed one besides.
func (a account) check(ctx context.Context, client *clientv3.Client) error {
	var got accountState
	if role, err := client.RoleGet(ctx, a.name); err == nil {
		got.role = true
		got.permission = len(role.Perm) == 1 && string(role.Perm[0].Key) == a.name && string(role.Perm[0].RangeEnd) == a.name+"z"
	} else if !errors.Is(err, rpctypes.ErrRoleNotFound) {
		return err
	}
	if user, err := client.UserGet(ctx, a.name); err == nil {
		got.user, got.grant = true, slices.Contains(user.Roles, a.name)
	} else if !errors.Is(err, rpctypes.ErrUserNotFound) {
		return err
	}
	if want := accountStates[a.acked]; got != want && (!a.failed || got != accountStates[a.acked+1]) {
		return fmt.Errorf("after %d acknowledged changes of %s, want %+v, found %+v", a.acked, a.name, want, got)
	}
	return nil
}

// changeAccount makes some changes of the load's account number i, each through a random voter.
func (c *coordination) changeAccount(ctx context.Context, i int) {
	a := account{name: fmt.Sprint(strings.ReplaceAll(c.load.prefix, "/", "-"), i)}
	for goal := len(accountStates) - 1 - i%4; a.acked < goal && !a.failed && wait.For(ctx, 100*time.Millisecond); {
		if a.failed = a.change(ctx, c.client()) != nil; !a.failed {
			a.acked++
			c.count(accountChanges)
		}
	}
	c.accounts = append(c.accounts, a)
}

// checkAccounts checks the accounts of a stopped load, and those of the load before it, on every voter.
func (c *coordination) checkAccounts(ctx context.Context) error {
	r := c.run
	all := slices.Concat(r.accounts, c.accounts)
	r.accounts = c.accounts
	for _, n := range r.nodes {
		rest := all
		err := r.await(ctx, "the users and roles on "+n.ID, func(ctx context.Context) error {
			return r.viaEtcd(ctx, n, func(ctx context.Context, client *clientv3.Client) error {
				for ; len(rest) > 0; rest = rest[1:] {
					if err := rest[0].check(ctx, client); err != nil {
						return err
					}
				}
				return nil
			})
		})
		if err != nil {
			return err
		}
	}
	return nil
}
