package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

func (a *app) policyCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "policy", Short: "Manage access policies"}
	del := &cobra.Command{Use: "delete NAME", Aliases: []string{"del", "rm"}, Short: "Delete a policy that no token uses", Args: cobra.ExactArgs(1)}
	get := &cobra.Command{Use: "get NAME", Short: "Print a policy", Args: cobra.ExactArgs(1)}
	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List all policies", Args: cobra.NoArgs}
	cmd.AddCommand(
		a.policyPutCommand(),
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
			return conn.printPolicies([]kv.Policy{p})
		}),
		a.clientCommand(list, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
			policies, err := cl.Policies(ctx)
			if err != nil {
				return err
			}
			return conn.printPolicies(policies)
		}),
	)
	return cmd
}

func (a *app) policyPutCommand() *cobra.Command {
	var allow, cluster []string
	var file, all string
	cmd := &cobra.Command{
		Use:     "put NAME [--allow PREFIX=PERMISSIONS]... [--cluster PERMISSIONS]",
		Aliases: []string{"set"},
		Short:   "Create or replace a policy",
		Long: `Create or replace a policy. Each --allow grants permissions on the keys with a prefix:
read, write, delete and watch, comma separated. The longest matching prefix decides; an
empty list, or none, forbids everything. A prefix has no wildcards. --allow-all grants
permissions on all other keys. --cluster grants permissions on the cluster: members,
compact, snapshots, auth, debug and audit.

  sett policy put shop --allow shop/=read,write,delete,watch

A forbidden prefix inside, such as --allow shop/secrets/=, also forbids lists, exports
and watches of all of shop/.

--file reads the policy as JSON: the output of sett policy get --output json, or the
body of PUT /v1/auth/policies/NAME. Only that form has ranges of keys.`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().StringArrayVar(&allow, "allow", nil, "PREFIX=PERMISSIONS")
	cmd.Flags().Var((*nonEmpty)(&all), "allow-all", "permissions on all keys that no --allow covers")
	cmd.Flags().StringSliceVar(&cluster, "cluster", nil, "permissions on the cluster")
	cmd.Flags().VarP((*nonEmpty)(&file), "file", "f", "read the policy from this JSON file; - is standard input")
	yes := cmd.Flags().BoolP("yes", "y", false, "store a policy that allows nothing, or whose prefix looks mistyped")
	var p kv.Policy
	prepare(cmd, func(args []string) (err error) {
		switch {
		case file == "":
			p, err = policyOfFlags(args[0], all, allow, cluster)
		case len(all)+len(allow)+len(cluster) > 0:
			err = usagef("--file can't be combined with --allow, --allow-all or --cluster")
		default:
			p, err = a.policyOfFile(args[0], file)
		}
		if mistake := cli.PolicyMistake(p); err == nil && mistake != "" && !*yes {
			return usagef("%s; --yes stores the policy as it is", strings.TrimSuffix(mistake, "?"))
		}
		return err
	})
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		return cl.PutPolicy(ctx, p)
	})
}

func policyOfFlags(name, all string, allow, cluster []string) (kv.Policy, error) {
	p := kv.Policy{Name: name, Cluster: permissions(strings.Join(cluster, ","))}
	if all != "" {
		p.Rules = []kv.Rule{{All: true, Rights: permissions(all)}}
	}
	for _, text := range allow {
		i := strings.LastIndexByte(text, '=')
		if i < 0 {
			return p, usagef("bad value %q for --allow: want PREFIX=PERMISSIONS, such as app/=read,write", text)
		}
		if i == 0 {
			return p, usagef("bad value %q for --allow: the prefix is empty (is a shell variable unset?); "+
				"--allow-all grants permissions on all keys", text)
		}
		p.Rules = append(p.Rules, kv.Rule{Prefix: text[:i], Rights: permissions(text[i+1:])})
	}
	return p, asUsage(p.Check())
}

func (a *app) policyOfFile(name, file string) (kv.Policy, error) {
	body, err := a.readJSON(file)
	if err != nil {
		return kv.Policy{}, err
	}
	var list wire.Policies
	if wire.Unmarshal(body, &list) != nil || list.Policies == nil {
		list.Policies = make([]wire.Policy, 1)
		err = wire.Parse(body, &list.Policies[0])
	} else {
		err = wire.Parse(body, &list)
	}
	if err != nil {
		return kv.Policy{}, err
	}
	if len(list.Policies) != 1 {
		return kv.Policy{}, usagef("--file has %d policies; want one", len(list.Policies))
	}
	return list.Policies[0].Policy(name)
}

// permissions parses a list of permissions. It reads "none" as joinPermissions writes it.
func permissions(text string) (list []kv.Permission) {
	names := input.List(strings.ToLower(text))
	if len(names) == 1 && names[0] == "none" {
		return nil
	}
	for _, n := range names {
		list = append(list, kv.Permission(n))
	}
	return list
}

// printPolicies prints a row for each prefix and range, and one for the permissions on the cluster.
func (c *printer) printPolicies(policies []kv.Policy) error {
	rows := [][]string{{"NAME", "ON", "PERMISSIONS"}}
	for _, p := range policies {
		rows = append(rows, []string{p.Name, "the cluster", c.clusterPermissions(p)})
		for _, r := range keyRules(p) {
			rows = append(rows, []string{p.Name, r.on, r.rights})
		}
	}
	return c.printTable(wire.NewPolicies(policies), rows)
}

// clusterPermissions lists the permissions of p on the cluster. It tells people that auth includes all others.
func (c *printer) clusterPermissions(p kv.Policy) string {
	if p.Has(kv.PermissionAuth) && c.output != outputRaw {
		return joinPermissions(p.Cluster) + " (all permissions, on all keys)"
	}
	return joinPermissions(p.Cluster)
}

// keyRule describes some keys, and the permissions on them.
type keyRule struct{ on, rights string }

// keyRules describes each prefix and range of p.
func keyRules(p kv.Policy) (list []keyRule) {
	for _, r := range p.Rules {
		list = append(list, keyRule{fmt.Sprintf("%q", r.Prefix), joinPermissions(r.Rights)})
	}
	for _, r := range p.Ranges {
		on := fmt.Sprintf("from %q to %q", r.Range.Start, r.Range.End)
		switch r.Range.End {
		case "":
			on = fmt.Sprintf("from %q on", r.Range.Start)
		case r.Range.Start + "\x00":
			on = fmt.Sprintf("the key %q", r.Range.Start)
		}
		list = append(list, keyRule{on, joinPermissions(r.Rights)})
	}
	return list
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
