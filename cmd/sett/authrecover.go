package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// recoverToken replaces the administrator's token and policy, and prints the token. A standby and a fenced source
// reject the names that both sites have, so recoverToken tries admin, admin-standby, admin-standby2 and so on.
func (a *app) recoverToken(ctx context.Context, cl *client.Client, token string) error {
	name := "admin"
	for n := 1; ; n++ {
		err := cl.PutPolicy(ctx, kv.Policy{Name: name, Cluster: []kv.Permission{kv.PermissionAuth}})
		if err == nil {
			t := kv.Token{Name: name, Policy: name, Hash: kv.HashToken(token)}
			err = a.printToken(token, cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}))
		}
		shared := errors.Is(err, kv.ErrStandby) && cl.StandbyPhase() == kv.StandbyFollowing ||
			errors.Is(err, kv.ErrConflict) && cl.StandbyPhase() == kv.StandbyFenced
		if !shared {
			return err
		}
		name = "admin-standby"
		if n > 1 {
			name = fmt.Sprint(name, n)
		}
	}
}
