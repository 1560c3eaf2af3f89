package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// rotation is sett token rotate.
type rotation struct {
	expires time.Time // of --ttl; zero means never
}

func (a *app) tokenRotateCommand() *cobra.Command {
	r := &rotation{}
	cmd := &cobra.Command{
		Use:   "rotate NAME [--ttl 720h]",
		Short: "Replace or renew a token, and print the new one",
		Long: `Replace a token, and print the new one. The old one is revoked. The new one has
the same policies and, without --ttl, the same expiry. If the context in use
holds the old token, it gets the new one.

  sett token rotate shop-1 --ttl 720h`,
		Args: cobra.ExactArgs(1),
	}
	expiry := func(ttl string) (time.Time, error) {
		if input.Off(ttl) {
			return time.Time{}, nil
		}
		return expiryAfter(ttl)
	}
	cmd.Flags().Var(parsed(&r.expires, "", expiry), "ttl",
		"how long the new token is valid, or forever (default until the old one's expiry)")
	return a.clientCommand(cmd, r.run)
}

func (r *rotation) run(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
	old, err := findToken(ctx, cl, args[0])
	if err != nil {
		return err
	}
	renews := conn.cmd.Flags().Changed("ttl")
	if !renews && !old.ExpiresAt.IsZero() && old.ExpiresAt.Before(time.Now()) {
		return fmt.Errorf("the token %s has expired; give --ttl to renew it", old.Name)
	}
	stored := conn.contextHolds(ctx, cl, old.Name)
	a, token := conn.app, client.NewToken()
	if renews {
		err = r.renew(ctx, cl, old, token)
	} else {
		err = cl.RotateToken(ctx, old.Name, token)
	}
	err = a.printToken(token, err)
	if err != nil && !errors.Is(err, errUnprinted) {
		return err
	}
	switch {
	case !r.expires.IsZero():
		a.tell("the new token expires at %s", r.expires.Format(time.RFC3339))
	case renews:
		a.tell("the new token never expires")
	case !old.ExpiresAt.IsZero():
		a.tell("the new token keeps the expiry %s; --ttl renews it", old.ExpiresAt.Format(time.RFC3339))
	}
	if stored {
		return cmp.Or(err, conn.followRotation(token))
	}
	return err
}

// renew gives t the secret token, and the expiry of --ttl.
func (r *rotation) renew(ctx context.Context, cl *client.Client, t kv.Token, token string) error {
	t.ExpiresAt = r.expires
	if t.User { // it keeps its password, which the list of tokens omits
		state, err := cl.AccessState(ctx)
		if err != nil {
			return err
		}
		user, err := tokenNamed(state.Tokens, t.Name)
		if err != nil {
			return err
		}
		t.Password = user.Password
	}
	t.Hash = kv.HashToken(token)
	return cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t})
}
