package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/wire"
)

func (a *app) authCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "auth", Short: "Enable authentication, or recover the administrator's token"}
	enable := &cobra.Command{
		Use:   "enable",
		Short: "Require tokens, and print the first administrator's token",
		Long: `Require a token for every request, and print the first administrator's token. This
can't be undone. Keep the token: the cluster knows only its hash.`,
		Args: cobra.NoArgs,
	}
	cmd.AddCommand(a.clientCommand(enable, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		token := client.NewToken()
		return a.printToken(token, cl.EnableAuth(ctx, token))
	}), a.authRecoverCommand())
	return cmd
}

func (a *app) authRecoverCommand() *cobra.Command {
	var file string
	cmd := &cobra.Command{
		Use:   "recover --cluster-secret-file FILE",
		Short: "Create a new administrator's token with the cluster secret",
		Long: `Replace the token named admin, using the cluster secret, and print the new one. The old
one is revoked. FILE has the first of the cluster's secrets in its first line.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().StringVar(&file, "cluster-secret-file", "", "the nodes' file of the cluster secret")
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		secrets, err := (&config.Config{ClusterSecretFile: file}).Secrets()
		if err != nil {
			return err
		}
		if len(secrets) == 0 {
			return usagef("auth recover needs --cluster-secret-file")
		}
		if conn.token, err = node.RecoveryToken(secrets[0]); err != nil {
			return err
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			if err := checkPrivate(cl.Endpoints()); err != nil {
				return err
			}
			if err := cl.PutPolicy(ctx, kv.Policy{Name: "admin", Cluster: []kv.Right{kv.RightAuth}}); err != nil {
				if kv.AsError(err).Code == kv.CodeUnauthenticated {
					return fmt.Errorf("the node does not have the secret in the first line of %s; use the file that it was started with", file)
				}
				return err
			}
			return a.makeToken(ctx, cl, "admin", "admin", time.Time{})
		})
	}
	return cmd
}

// checkPrivate returns an error if the way to an endpoint is in plain text and leaves this machine. The token of the cluster
// secret must not go there: it may do everything, and ends only with the secret.
func checkPrivate(endpoints []string) error {
	for _, e := range endpoints {
		u, err := url.Parse(e)
		if err != nil {
			return err
		}
		if u.Scheme != "https" && !config.IsLoopback(u.Host) {
			return usagef("auth recover would send a token that can do everything to %s in plain text: run it on the machine of a node, with its loopback address, or use TLS", e)
		}
	}
	return nil
}

// makeToken makes a token and prints it.
func (a *app) makeToken(ctx context.Context, cl *client.Client, name, policy string, expires time.Time) error {
	token := client.NewToken()
	return a.printToken(token, cl.PutToken(ctx, name, policy, token, expires))
}

// printToken prints a token whose hash was sent to the cluster. err is the error of that. If the cluster may have the hash
// all the same, printToken prints the token too: it could be the only administrator's.
func (a *app) printToken(token string, err error) error {
	if err != nil && kv.AsError(err).Outcome != kv.OutcomeUnknown {
		return err
	}
	_, failed := fmt.Fprintln(a.out, token)
	return cmp.Or(err, failed)
}

func (a *app) tokenCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "token", Short: "Create and revoke tokens"}
	var policy, ttl string
	create := &cobra.Command{
		Use:   "create NAME --policy POLICY [--ttl 720h]",
		Short: "Create a token with a policy, and print it",
		Args:  cobra.ExactArgs(1),
	}
	create.Flags().StringVar(&policy, "policy", "", "name of the policy")
	create.Flags().StringVar(&ttl, "ttl", "", "how long the token is valid (default for ever)")
	rotate := &cobra.Command{
		Use:   "rotate NAME",
		Short: "Replace a token, and print the new one",
		Args:  cobra.ExactArgs(1),
	}
	revoke := &cobra.Command{
		Use:   "revoke NAME",
		Short: "Revoke a token; its watches end within a second",
		Args:  cobra.ExactArgs(1),
	}
	list := &cobra.Command{Use: "list", Short: "List the names of all tokens, with their policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(create, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if policy == "" {
				return usagef("token create needs --policy")
			}
			var expires time.Time
			if ttl != "" {
				d, err := config.ParseDuration(ttl)
				if err == nil && d <= 0 {
					err = errors.New("want more than 0")
				}
				if err != nil {
					return usagef("bad value %q for --ttl: %w", ttl, err)
				}
				expires = time.Now().Add(d).Truncate(time.Second)
			}
			switch _, err := findToken(ctx, cl, args[0]); {
			case err == nil:
				return fmt.Errorf("there is a token %s already: replace it with sett token rotate, or choose another name", args[0])
			case !errors.Is(err, kv.ErrNotFound):
				return err
			}
			return a.makeToken(ctx, cl, args[0], policy, expires)
		}),
		a.clientCommand(rotate, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			old, err := findToken(ctx, cl, args[0])
			if err != nil {
				return err
			}
			if !old.ExpiresAt.IsZero() && old.ExpiresAt.Before(time.Now()) {
				return fmt.Errorf("the token %s has expired, and a rotation keeps its end: revoke it, and create it again", old.Name)
			}
			return a.makeToken(ctx, cl, old.Name, old.Policy, old.ExpiresAt)
		}),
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
			if conn.output == outputJSON {
				return printJSON(a.out, wire.NewTokens(tokens))
			}
			rows := [][]string{{"NAME", "POLICY", "EXPIRES"}}
			for _, t := range tokens {
				expires := "never"
				if !t.ExpiresAt.IsZero() {
					expires = t.ExpiresAt.Format(time.RFC3339)
				}
				rows = append(rows, []string{t.Name, t.Policy, expires})
			}
			return printTable(a.out, conn.output, rows)
		}),
	)
	return cmd
}

func findToken(ctx context.Context, cl *client.Client, name string) (kv.Token, error) {
	tokens, err := cl.Tokens(ctx)
	if err != nil {
		return kv.Token{}, err
	}
	for _, t := range tokens {
		if t.Name == name {
			return t, nil
		}
	}
	return kv.Token{}, kv.NotApplied(kv.CodeNotFound, "there is no token %s; sett token list shows all", name)
}

func (a *app) policyCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "Manage access policies"}
	var allow, cluster []string
	put := &cobra.Command{
		Use:   "put NAME [--allow PREFIX=RIGHTS]... [--cluster RIGHTS]",
		Short: "Create or replace a policy",
		Long: `Create or replace a policy. Each --allow grants permissions on the keys with a prefix:
read, write, delete and watch, comma separated. The longest matching prefix decides; an
empty list forbids everything. --cluster grants permissions on the cluster: members,
snapshots, auth and debug.

  sett policy put shop --allow shop/=read,write,delete --allow shop/secrets/=`,
		Args: cobra.ExactArgs(1),
	}
	put.Flags().StringArrayVar(&allow, "allow", nil, "PREFIX=RIGHTS")
	put.Flags().StringSliceVar(&cluster, "cluster", nil, "permissions on the cluster")
	del := &cobra.Command{Use: "delete NAME", Short: "Delete a policy that no token uses", Args: cobra.ExactArgs(1)}
	get := &cobra.Command{Use: "get NAME", Short: "Print a policy", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Short: "List all policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(put, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			p := kv.Policy{Name: args[0], Cluster: rights(cluster)}
			for _, text := range allow {
				i := strings.LastIndexByte(text, '=')
				if i < 0 {
					return usagef("bad value %q for --allow: want PREFIX=RIGHTS, such as app/=read,write", text)
				}
				p.Rules = append(p.Rules, kv.Rule{Prefix: text[:i], Rights: rights(splitList(text[i+1:]))})
			}
			if err := p.Check(); err != nil {
				return usagef("%w", err)
			}
			return cl.PutPolicy(ctx, p)
		}),
		a.clientCommand(del, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			if _, err := cl.Policy(ctx, args[0]); err != nil {
				return err
			}
			return cl.DeletePolicy(ctx, args[0])
		}),
		a.clientCommand(get, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
			p, err := cl.Policy(ctx, args[0])
			if err != nil {
				return err
			}
			return a.printPolicies(conn, []kv.Policy{p})
		}),
		a.clientCommand(list, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
			policies, err := cl.Policies(ctx)
			if err != nil {
				return err
			}
			return a.printPolicies(conn, policies)
		}),
	)
	return cmd
}

func rights(names []string) []kv.Right {
	list := make([]kv.Right, len(names))
	for i, n := range names {
		list[i] = kv.Right(n)
	}
	return list
}

// printPolicies prints a row for each prefix, and one for the rights on the cluster.
func (a *app) printPolicies(conn *connection, policies []kv.Policy) error {
	if conn.output == outputJSON {
		return printJSON(a.out, wire.NewPolicies(policies))
	}
	rows := [][]string{{"NAME", "ON", "RIGHTS"}}
	for _, p := range policies {
		rows = append(rows, []string{p.Name, "the cluster", joinRights(p.Cluster)})
		for _, r := range p.Rules {
			rows = append(rows, []string{p.Name, fmt.Sprintf("%q", r.Prefix), joinRights(r.Rights)})
		}
	}
	return printTable(a.out, conn.output, rows)
}

func joinRights(rights []kv.Right) string {
	if len(rights) == 0 {
		return "none"
	}
	names := make([]string, len(rights))
	for i, r := range rights {
		names[i] = string(r)
	}
	return strings.Join(names, ",")
}
