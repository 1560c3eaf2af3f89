package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/wire"
)

func (a *app) transferLeaderCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "transfer-leader [ID]",
		Short: "Transfer leadership (default: to the most up-to-date voter)",
		Args:  cobra.MaximumNArgs(1),
	}
	conn := a.connectionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		to := ""
		if len(args) > 0 {
			if to = args[0]; to == "" {
				return usagef("the ID is empty; leave it out to hand leadership to any member")
			}
		}
		return conn.do(cmd, func(ctx context.Context, cl *client.Client) error {
			leader, err := cl.Transfer(ctx, to)
			if err != nil {
				return err
			}
			return conn.printDone(wire.Leader{Leader: leader}, "%s leads", leader)
		})
	}
	return cmd
}
