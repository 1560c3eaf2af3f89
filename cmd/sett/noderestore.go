package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/node"
)

func (a *app) nodeRestoreCommand(keyFile *string) *cobra.Command {
	var secrets secretFlags
	cmd := &cobra.Command{
		Use:   "restore --data-dir DIR FILE [INCREMENT...]",
		Short: "Fill the empty data directory of a stopped node from a backup",
		Long: `Fill the empty data directory of a stopped node from a full backup and those that continue
it. Then start the node: it is a cluster of one with that data. Others join it with empty
data directories and without bootstrap-expect.

The other flags are settings of sett serve, because some of them shape the files on disk.
Give the node's --id too: it is kept in the directory.`,
		Args: cobra.MinimumNArgs(1),
	}
	config.AddFlags(cmd.Flags())
	secrets.add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, opts, err := a.offlineConfig(cmd, *keyFile)
		if err != nil {
			return err
		}
		secret, err := secrets.secret()
		if err != nil {
			return err
		}
		r := restore{paths: args, secret: secret}
		return r.read(func(b kv.BackupFiles) error {
			res, err := node.RestoreOffline(cmd.Context(), cfg, opts, b)
			if err == nil {
				fmt.Fprintf(a.out, "restored %d keys at revision %d; start node %s with this directory\n", res.Keys, res.Revision, cfg.ID)
			}
			return err
		})
	}
	return cmd
}
