package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) unpinCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unpin ID",
		Short: "Delete a pin (exit code 3 if it is absent)",
		Args:  cobra.ExactArgs(1),
	}
	var o client.OnceOptions
	onceFlag(cmd, &o.IdempotencyKey)
	return a.clientCommand(cmd, func(ctx context.Context, _ *connection, cl *client.Client, args []string) error {
		if err := cl.Unpin(ctx, args[0], o); err != nil {
			return err
		}
		_, err := fmt.Fprintf(a.out, "%s holds nothing any more\n", args[0])
		return err
	})
}
