package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// errUnprinted marks a new token that nobody has seen. A command still stores it, if it would have.
var errUnprinted = errors.New("an administrator replaces it with sett token rotate; if none is left, run " +
	"sett auth recover, for which the nodes need a cluster-secret")

// printToken prints a token whose hash was sent to the cluster. err is the error of that request. If its outcome is
// unknown, printToken still prints the token: it could be the only administrator's.
func (a *app) printToken(token string, err error) error {
	if err != nil && kv.AsError(err).Outcome != kv.OutcomeUnknown {
		return err
	}
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE) // else a closed pipe would end the process without a word
	defer signal.Stop(broken)
	if failed := a.printf("%s\n", token); failed != nil && err == nil {
		return fmt.Errorf("the new token is valid, but was not printed (%w); %w", failed, errUnprinted)
	}
	return err
}

func (a *app) tokenCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "Create, renew and revoke tokens"}
	var policies []string
	var expires time.Time
	create := &cobra.Command{
		Use:   "create NAME --policy POLICY... [--ttl 720h]",
		Short: "Create a token with a policy, and print it",
		Args:  cobra.ExactArgs(1),
	}
	create.Flags().StringArrayVar(&policies, "policy", nil, "name of a policy; with several, the token may do what any of them allows")
	create.Flags().Var(parsed(&expires, "", expiryAfter), "ttl", "how long the token is valid (default forever)")
	config.DeclareLimit(create.Flags(), "ttl")
	revoke := &cobra.Command{Use: "revoke NAME", Short: "Revoke a token; its watches end within a second", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Short: "List the names of all tokens, with their policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(create, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if len(policies) == 0 || slices.Contains(policies, "") {
				return usagef("token create needs --policy")
			}
			switch _, err := findToken(ctx, cl, args[0]); {
			case err == nil:
				return fmt.Errorf("token %s already exists: replace it with sett token rotate, or choose another name", args[0])
			case !errors.Is(err, kv.ErrNotFound):
				return err
			}
			token := client.NewToken()
			t := kv.Token{Name: args[0], ExpiresAt: expires, Hash: kv.HashToken(token)}.WithPolicies(policies...)
			return a.printToken(token, cl.ChangeAccess(ctx, kv.AccessChange{SetToken: &t}))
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
	if ttl == "" {
		return time.Time{}, errors.New("it is empty (is a shell variable unset?); for no expiry, give --ttl forever")
	}
	d, err := positive(ttl)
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
