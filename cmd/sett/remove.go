package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) removeCommand() *cobra.Command {
	var o client.MemberOptions
	cmd := &cobra.Command{
		Use:   "remove ID",
		Short: "Remove a member from the cluster",
		Args:  cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		return conn.remove(ctx, cl, args[0], o)
	})
}
