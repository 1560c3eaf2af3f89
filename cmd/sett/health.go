package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) healthCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the first endpoint is ready (exit code 0 or 1)",
		Long: `Ask the node at the first endpoint whether it is ready (GET /readyz). The exit code
is 0 if it is and 1 if not, or if it does not respond; the reason is on standard
error. The container image uses this command as its health check.`,
		Args: cobra.NoArgs,
	}
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, _ []string) error {
		if err := cl.Ready(ctx); err != nil {
			// A plain error gives exit code 1. Health probes expect only 0 and 1.
			return fmt.Errorf("not ready: %s", errorLine(err))
		}
		_, err := fmt.Fprintln(a.out, "ready")
		return err
	})
}
