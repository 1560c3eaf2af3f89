package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) healthCommand() *cobra.Command {
	var whole, live bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the first endpoint is ready, or the cluster has a quorum (exit code 0 or 1)",
		Long: `Ask the node at the first endpoint whether it is ready. The exit code is 0 if it is
and 1 if not, or if it does not respond; the reason is on standard error. The container
image uses this command as its health check.

With --cluster, ask all endpoints whether the cluster has a leader that a majority of the
voters follows. The exit code is 0 if it has, even if some members are down. It is 1 if it
has not, or if the endpoints belong to two clusters that both accept writes.

If no endpoint is given, and SETT_PROBE_ADDR or the file of SETT_CONFIG sets probe-addr,
that port of this machine is asked. It needs neither a certificate nor a token. Without
probe-addr and a context, the http-addr of SETT_HTTP_ADDR or of that file is asked.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&whole, "cluster", false, "check that the cluster has a quorum, at any of the endpoints")
	cmd.Flags().BoolVar(&live, "live", false, "check only that the node needs no restart (GET /livez); it may be starting, full or without a leader")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		// Plain errors give exit code 1. Health probes expect only 0 and 1.
		if whole && live {
			return usagef("--live checks one node, and --cluster the cluster: leave out one of them")
		}
		if !whole {
			return conn.probe(ctx, cl, live)
		}
		health, sentence, err := conn.surveyor(cl).Health(ctx)
		if err != nil {
			return err
		}
		return conn.printDone(health, "%s", sentence)
	})
}
