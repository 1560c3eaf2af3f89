package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

func (a *app) whoamiCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show the name, the expiry and the permissions of your token",
		Long: `Show the token that this command line uses: its name, its expiry and its permissions.
Every valid token may ask. --output raw prints only the name.

  sett whoami --context prod`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		id, err := cl.WhoAmI(ctx)
		if err != nil {
			return err
		}
		if id.Name == "" || conn.output == outputJSON || conn.output == outputRaw {
			return conn.printResult(wire.NewIdentity(id), id.Name, "anonymous: authentication is not enabled, so every client has all permissions")
		}
		rows := [][]string{
			{"token", id.Name},
			{"expires", expiry(id.ExpiresAt, time.RFC3339Nano)},
			{"context", cmp.Or(conn.context, "none")},
			{"endpoints", strings.Join(cl.Endpoints(), ",")},
			{"policy", id.Policy.Name},
			{"on the cluster", joinPermissions(id.Policy.Cluster)},
		}
		for _, r := range id.Policy.Rules {
			rows = append(rows, []string{fmt.Sprintf("on %q", r.Prefix), joinPermissions(r.Rights)})
		}
		return conn.printTable(nil, rows)
	})
}
