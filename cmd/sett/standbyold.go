package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/switchover"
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

func (a *app) confirmCommand() *cobra.Command {
	return a.oldSiteCommand((*switchover.Operator).ConfirmWriter, &cobra.Command{
		Use:   "confirm",
		Short: "Confirm that a forced or restored standby is the only one that takes writes",
		Long: `The standbys of etcd, or of Sett below feature level 5, don't know each other. So after
--force, the status has a grave finding until you confirm that no other one takes writes.
The cluster goes on watching its old source.

A cluster that was restored from a standby's scheduled backups has that finding too, and
fails /readyz?active. Confirm it if the standby's source is lost, or has other clients.`,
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
