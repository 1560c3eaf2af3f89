package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/switchover"
	"github.com/settkv/sett/wire"
)

func (a *app) unfenceCommand() *cobra.Command {
	return a.oldSiteCommand((*switchover.Operator).Unfence, &cobra.Command{
		Use:   "unfence",
		Short: "Make a fenced cluster take writes again",
		Long: `Make a fenced cluster take writes again, for example after its standby was forced by
mistake. --endpoints names the fenced cluster. The same switch never fences it again.

It fails while a member of the other cluster runs as a writer, even without a quorum. So
it does if one accepts connections but is silent, or rejects this cluster's credentials.
A writer that is only cut off from this cluster goes on, so stop it first.`,
	})
}

func (a *app) forgetCommand() *cobra.Command {
	return a.oldSiteCommand((*switchover.Operator).Forget, &cobra.Command{
		Use:   "forget",
		Short: "Stop watching the old source, and drop its credentials",
		Long: `After a forced switch, or one from etcd, a cluster watches the addresses of its old source
for 30 days. This command ends that, for example because another cluster has got them.`,
	})
}

// oldSiteCommand completes a command that asks on a terminal, and then takes one step.
func (a *app) oldSiteCommand(
	do func(*switchover.Operator, context.Context) (switchover.Result, error), cmd *cobra.Command,
) *cobra.Command {
	cmd.Args = cobra.NoArgs
	s := &switching{conn: a.connectionFlags(cmd)}
	s.conn.knowsStandby = true
	cmd.Flags().BoolVarP(&s.yes, "yes", "y", false, "don't ask; needed without a terminal")
	cmd.RunE = func(*cobra.Command, []string) error {
		return s.conn.atOneSite(neitherSite, func(ctx context.Context, cl *client.Client) error {
			res, err := do(&switchover.Operator{Cluster: cl, Log: a.err, Confirm: s.confirm}, ctx)
			if err != nil {
				return err
			}
			return s.conn.printDone(wire.NewStandby(res.Status), "%s", res.Sentence)
		})
	}
	return cmd
}
