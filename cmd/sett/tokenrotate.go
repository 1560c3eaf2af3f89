package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// rotation is sett token rotate.
type rotation struct {
	ttl     string    // "" keeps the expiry
	expires time.Time // the result of ttl; zero means never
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
	cmd.Flags().Var((*nonEmpty)(&r.ttl), "ttl",
		"how long the new token is valid, or forever (default until the old one's expiry)")
	prepare(cmd, func([]string) (err error) {
		if r.ttl != "" && !slices.Contains(input.OffWords, input.Word(r.ttl)) {
			r.expires, err = expiryAfter(r.ttl)
		}
		return err
	})
	return a.clientCommand(cmd, r.run)
}

func (r *rotation) run(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
	old, err := findToken(ctx, cl, args[0])
	if err != nil {
		return err
	}
	if r.ttl == "" && !old.ExpiresAt.IsZero() && old.ExpiresAt.Before(time.Now()) {
		return fmt.Errorf("the token %s has expired; give --ttl to renew it", old.Name)
	}
	stored := conn.contextHolds(ctx, cl, old.Name)
	a, token := conn.app, client.NewToken()
	if err := a.printToken(token, r.replace(ctx, cl, old, token)); err != nil {
		return err
	}
	switch {
	case !r.expires.IsZero():
		a.tell("the new token expires at %s", r.expires.Format(time.RFC3339))
	case r.ttl != "":
		a.tell("the new token never expires")
	case !old.ExpiresAt.IsZero():
		a.tell("the new token keeps the expiry %s; --ttl renews it", old.ExpiresAt.Format(time.RFC3339))
	}
	if stored {
		conn.followRotation(token)
	}
	return nil
}

// replace gives t the secret token, and the expiry of --ttl.
func (r *rotation) replace(ctx context.Context, cl *client.Client, t kv.Token, token string) error {
	if r.ttl != "" {
		t.ExpiresAt = r.expires
	} else if t.User || t.MorePolicies != "" || t.Policy == "" { // older nodes lack RotateToken, and such tokens
		return cl.RotateToken(ctx, t.Name, token)
	}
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
