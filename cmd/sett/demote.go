package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
)

func (a *app) demoteCommand() *cobra.Command {
	var o client.MemberOptions
	cmd := &cobra.Command{
		Use:   "demote ID",
		Short: "Make a voter a read replica",
		Args:  cobra.ExactArgs(1),
	}
	cmd.Flags().BoolVar(&o.Force, "force", false, "proceed even if the live voters would not be a quorum")
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, args []string) error {
		m, err := cl.Demote(ctx, args[0], o)
		if err != nil {
			return err
		}
		return conn.printDone(m, "%s is a read replica", args[0])
	})
}
