package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// makeToken stores t with a new secret, and prints that.
func (a *app) makeToken(ctx context.Context, cl *client.Client, t kv.Token) error {
	token := client.NewToken()
	t.Hash = kv.HashToken(token)
	return a.printToken(token, cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}))
}

// printToken prints a token whose hash was sent to the cluster. err is the error of that request. If its outcome is
// unknown, printToken still prints the token: it could be the only administrator's.
func (a *app) printToken(token string, err error) error {
	if err != nil && kv.AsError(err).Outcome != kv.OutcomeUnknown {
		return err
	}
	return cmp.Or(err, a.printf("%s\n", token))
}

func (a *app) tokenCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "Create, renew and revoke tokens"}
	var policies []string
	var ttl string
	create := &cobra.Command{
		Use:   "create NAME --policy POLICY... [--ttl 720h]",
		Short: "Create a token with a policy, and print it",
		Args:  cobra.ExactArgs(1),
	}
	create.Flags().StringArrayVar(&policies, "policy", nil, "name of a policy; with several, the token may do what any of them allows")
	create.Flags().StringVar(&ttl, "ttl", "", "how long the token is valid (default forever)")
	config.DeclareLimit(create.Flags(), "ttl")
	revoke := &cobra.Command{Use: "revoke NAME", Short: "Revoke a token; its watches end within a second", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Short: "List the names of all tokens, with their policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(create, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if len(policies) == 0 || slices.Contains(policies, "") {
				return usagef("token create needs --policy")
			}
			if ttl == "" && create.Flags().Changed("ttl") {
				a.warnOf("--ttl is empty, so the token is valid forever; is a shell variable unset?")
			}
			var expires time.Time
			if ttl != "" {
				var err error
				expires, err = expiryAfter(ttl)
				if err != nil {
					return err
				}
			}
			switch _, err := findToken(ctx, cl, args[0]); {
			case err == nil:
				return fmt.Errorf("token %s already exists: replace it with sett token rotate, or choose another name", args[0])
			case !errors.Is(err, kv.ErrNotFound):
				return err
			}
			return a.makeToken(ctx, cl, kv.Token{Name: args[0], ExpiresAt: expires}.WithPolicies(policies...))
		}),
		a.tokenRotateCommand(),
		a.clientCommand(revoke, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if _, err := findToken(ctx, cl, args[0]); err != nil { // a mistyped name must not look like a revocation
				return err
			}
			return cl.DeleteToken(ctx, args[0])
		}),
		a.clientCommand(list, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
			tokens, err := cl.Tokens(ctx)
			if err != nil {
				return err
			}
			rows := [][]string{{"NAME", "POLICY", "EXPIRES"}}
			for _, t := range tokens {
				rows = append(rows, []string{t.Name, strings.Join(t.Policies(), ","), expiry(t.ExpiresAt, time.RFC3339)})
			}
			return conn.printTable(wire.NewTokens(tokens), rows)
		}),
	)
	return cmd
}

// expiryAfter returns the expiry for a value of --ttl.
func expiryAfter(ttl string) (time.Time, error) {
	d, err := positiveDuration("--ttl", ttl)
	return time.Now().Add(d).Truncate(time.Second), err
}

func findToken(ctx context.Context, cl *client.Client, name string) (kv.Token, error) {
	tokens, err := cl.Tokens(ctx)
	if err != nil {
		return kv.Token{}, err
	}
	return tokenNamed(tokens, name)
}

func tokenNamed(tokens []kv.Token, name string) (kv.Token, error) {
	if i := slices.IndexFunc(tokens, func(t kv.Token) bool { return t.Name == name }); i >= 0 {
		return tokens[i], nil
	}
	return kv.Token{}, kv.NotApplied(kv.CodeNotFound, "there is no token %s; sett token list shows all", name)
}
