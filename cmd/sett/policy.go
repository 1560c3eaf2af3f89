package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

func (a *app) policyCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "Manage access policies"}
	var allow, cluster []string
	put := &cobra.Command{
		Use:   "put NAME [--allow PREFIX=PERMISSIONS]... [--cluster PERMISSIONS]",
		Short: "Create or replace a policy",
		Long: `Create or replace a policy. Each --allow grants permissions on the keys with a prefix:
read, write, delete and watch, comma separated. The longest matching prefix decides; an
empty list forbids everything. --cluster grants permissions on the cluster: members,
snapshots, auth and debug.

  sett policy put shop --allow shop/=read,write,delete --allow shop/secrets/=`,
		Args: cobra.ExactArgs(1),
	}
	put.Flags().StringArrayVar(&allow, "allow", nil, "PREFIX=PERMISSIONS")
	put.Flags().StringSliceVar(&cluster, "cluster", nil, "permissions on the cluster")
	del := &cobra.Command{Use: "delete NAME", Short: "Delete a policy that no token uses", Args: cobra.ExactArgs(1)}
	get := &cobra.Command{Use: "get NAME", Short: "Print a policy", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Short: "List all policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.clientCommand(put, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
			p := kv.Policy{Name: args[0], Cluster: permissions(cluster)}
			for _, text := range allow {
				i := strings.LastIndexByte(text, '=')
				if i < 0 {
					return usagef("bad value %q for --allow: want PREFIX=PERMISSIONS, such as app/=read,write", text)
				}
				p.Rules = append(p.Rules, kv.Rule{Prefix: text[:i], Rights: permissions(splitList(text[i+1:]))})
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

func permissions(names []string) []kv.Permission {
	list := make([]kv.Permission, len(names))
	for i, n := range names {
		list[i] = kv.Permission(n)
	}
	return list
}

// printPolicies prints a row for each prefix, and one for the permissions on the cluster.
func (a *app) printPolicies(conn *connection, policies []kv.Policy) error {
	if conn.output == outputJSON {
		return printJSON(a.out, wire.NewPolicies(policies))
	}
	rows := [][]string{{"NAME", "ON", "PERMISSIONS"}}
	for _, p := range policies {
		rows = append(rows, []string{p.Name, "the cluster", joinPermissions(p.Cluster)})
		for _, r := range p.Rules {
			rows = append(rows, []string{p.Name, fmt.Sprintf("%q", r.Prefix), joinPermissions(r.Rights)})
		}
	}
	return printTable(a.out, conn.output, rows)
}

func joinPermissions(permissions []kv.Permission) string {
	if len(permissions) == 0 {
		return "none"
	}
	names := make([]string, len(permissions))
	for i, r := range permissions {
		names[i] = string(r)
	}
	return strings.Join(names, ",")
}
