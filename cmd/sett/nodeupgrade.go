package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

func (a *app) nodeUpgradeCommand(keyFile *string) *cobra.Command {
	var opts node.UpgradeOptions
	cmd := &cobra.Command{
		Use:   "upgrade --data-dir DIR",
		Short: "Convert a data directory of format 1 into that of a cluster of one",
		Long: `Convert a data directory of format 1, which versions up to commit 7fe84ff wrote.

Stop all clients, and wait until sett status of the old version shows the same revision on
every node. Stop all nodes with SIGTERM, and run this command on one of them, as the user
that runs the node. Then start that node: it is a cluster of one. The others join it with
empty data directories and without bootstrap-expect.

Every key keeps its value, content type, expiry, version and both revisions. The cluster
keeps its name and its settings. Older history counts as compacted. Pins, and the results
of requests with an idempotency key, are not kept.

The command needs free space for a second copy of the data. It moves the old data to
DIR/format-1 and deletes none of it. If it is interrupted, run it again.

The other flags are settings of sett serve, because some of them shape the files on disk.
With an encryption key, the new data is encrypted.`,
		Args: cobra.NoArgs,
	}
	config.AddFlags(cmd.Flags())
	cmd.Flags().BoolVar(&opts.DiscardUnapplied, "discard-unapplied", false, "discard writes that are in the node's log but not in its data")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		var cfg config.Config
		if cfg, opts.Options, err = a.offlineConfig(cmd, *keyFile); err != nil {
			return err
		}
		res, err := node.Upgrade(cmd.Context(), cfg, opts)
		if err != nil {
			return err
		}
		if !res.Converted {
			fmt.Fprintf(a.out, "The data directory has the current format: start node %s with it.\n", res.ID)
			return nil
		}
		fmt.Fprintf(a.out, "Converted %d keys of revision %d.\n", res.Keys, res.Revision)
		for _, note := range res.Notes {
			fmt.Fprintf(a.out, "Note: %s.\n", note)
		}
		fmt.Fprintf(a.out, "Start node %s with this directory: it is a cluster of one. The others join it with empty data directories and without bootstrap-expect.\n"+
			"The old data is in %s. Delete that directory when you no longer need it.\n", res.ID, res.Former)
		return nil
	}
	return cmd
}
