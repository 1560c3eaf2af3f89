package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

func (a *app) nodeRestoreCommand(keyFile *string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "restore [--data-dir DIR] {FILE [INCREMENT...] | TARGET [--at TIME]}",
		Short: "Fill the empty data directory of a stopped node from a backup",
		Long: `Fill the empty data directory of a stopped node from a full backup and those that continue
it. Then start the node: it is a cluster of one with that data. Others join it with empty
data directories. Restore only one member. If its settings name several, it serves once a
majority of them has joined it.

It is simpler to start empty nodes, and run sett restore TARGET.

` + targetHelp + `

` + formatsHelp + `

Scheduled backups also bring back the tokens, policies, quotas and settings. From a TARGET
these are the newest ones, also with --at. A snapshot of etcd brings its users and roles.
Another backup of a cluster that required tokens needs --secure, or --keys-only for open data.

The other flags are settings of sett serve, because some of them shape the files on disk.
Give the node's --id too: it is kept in the directory. Bigger keys and values of other
formats need --max-key-bytes and --max-value-bytes.`,
		Args: cobra.MinimumNArgs(1),
	}
	config.AddFlags(cmd.Flags())
	from := a.addSourceFlags(cmd)
	o := restore.NodeRestore()
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "only check the backup and the directory")
	cmd.Flags().Var((*nonEmpty)(&o.Prefix), "prefix", "restore only the keys with this prefix")
	addAcceptFlags(cmd, &o.Force, &o.AllowOpen)
	addWithSetupFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := chooseSetup(cmd, o.AllowOpen, &o); err != nil {
			return err
		}
		cfg, opts, err := a.offlineConfig(cmd, *keyFile)
		if err != nil {
			return err
		}
		src, release, err := from.open(source.Config{Addresses: args, Options: o, Limits: kv.ClusterSettings{
			MaxKeyBytes: cfg.MaxKeyBytes, MaxValueBytes: cfg.MaxValueBytes, MaxRequestBytes: cfg.MaxRequestBytes,
		}})
		if err != nil {
			return err
		}
		defer release()
		res, err := node.RestoreJob(cmd.Context(), cfg, opts, restore.Job{Source: src, Options: o, Report: from.report})
		if err != nil {
			return restore.BadData(err)
		}
		if o.DryRun {
			return a.printf("would restore %d entries\n", res.Keys)
		}
		from.report.Note("restore no other member; start the others with empty data directories")
		return a.printf("restored %d keys at revision %d; start node %s with this directory\n",
			res.Keys, res.Revision, cfg.ID)
	}
	return cmd
}
