package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/access"
	"github.com/settkv/sett/kv"
)

// recoverToken replaces the administrator's token and policy, and prints the token. A standby and a fenced source
// reject the names that both sites have, so recoverToken tries admin, admin-standby, admin-standby2 and so on.
func (a *app) recoverToken(ctx context.Context, cl *client.Client, token string) error {
	policies, err := cl.Policies(ctx)
	if err != nil {
		return err
	}
	tokens, err := cl.Tokens(ctx)
	if err != nil {
		return err
	}
	want := access.UsualAdminName
	for n := 1; ; n++ {
		name := access.ChooseAdminName(want, policies, tokens)
		err := cl.PutPolicy(ctx, kv.Policy{Name: name, Cluster: []kv.Permission{kv.PermissionAuth}})
		if err == nil {
			t := kv.Token{Name: name, Policy: name, Hash: kv.HashToken(token)}
			err = a.printToken(token, cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}))
		}
		shared := errors.Is(err, kv.ErrStandby) && cl.StandbyPhase() == kv.StandbyFollowing ||
			errors.Is(err, kv.ErrConflict) && cl.StandbyPhase() == kv.StandbyFenced
		if err == nil && name != want {
			a.tell("the token is named %s, because %s is in other use, and stays", name, want)
		}
		// With a free name the error has another cause.
		exists := slices.ContainsFunc(policies, func(p kv.Policy) bool { return p.Name == name }) ||
			slices.ContainsFunc(tokens, func(t kv.Token) bool { return t.Name == name })
		if !shared || n > 1 && !exists {
			return err
		}
		want = "admin-standby"
		if n > 1 {
			want = fmt.Sprint(want, n)
		}
	}
}
