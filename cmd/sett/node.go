package main

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/daemon"
	"github.com/settkv/sett/cmd/sett/standin/datadir"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/node"
)

func (a *app) nodeCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "node", Short: "Inspect, move, recover, restore or upgrade a node's data directory"}
	var keyFile string
	cmd.PersistentFlags().Var((*nonEmpty)(&keyFile), "encryption-key-file", "the file of the node's badger.encryption_key_file, if its data is encrypted")
	cmd.AddCommand(a.nodeInspectCommand(&keyFile), a.nodeRecoverCommand(&keyFile), a.nodeRestoreCommand(&keyFile), a.nodeUpgradeCommand(&keyFile))
	cmd.AddCommand(a.nodeMoveCommand(&keyFile))
	return cmd
}

// offlineConfig returns the settings and options of a command that writes a new data directory, and limits its memory as sett
// serve does. cmd has the flags of sett serve.
func (a *app) offlineConfig(cmd *cobra.Command, keyFile string) (config.Config, node.Options, error) {
	loaded, err := config.Load(config.Sources{Flags: cmd.Flags(), Environ: a.environ})
	if err != nil {
		return config.Config{}, node.Options{}, asUsage(err)
	}
	cfg := loaded.Config
	cfg.LogLevel = max(cfg.LogLevel, slog.LevelError)
	cfg.Badger.EncryptionKeyFile = cmp.Or(keyFile, cfg.Badger.EncryptionKeyFile)
	o := a.process().Options(cfg)
	daemon.LimitMemory(cmd.Context(), o.Logger)
	return cfg, o, nil
}

// addDataDirFlags adds --data-dir and --config. The result returns the directory and the encryption keys that sett serve
// would use. --data-dir alone may name the directory of another node, so the settings are not read then.
func (a *app) addDataDirFlags(cmd *cobra.Command, keyFile *string) func() (string, [][]byte, error) {
	var dir string
	cmd.Flags().Var((*nonEmpty)(&dir), "data-dir", "the data directory (default that of sett serve: from SETT_DATA_DIR or --config, or ./sett-data)")
	cmd.Flags().String("config", "", "YAML `file` of the node's settings, for its data-dir and encryption key (environment: SETT_CONFIG)")
	return func() (_ string, keys [][]byte, err error) {
		var servedDir, servedKeyFile string
		if dir == "" || cmd.Flags().Changed("config") {
			if servedDir, servedKeyFile, err = config.DataDirAndKeyFile(config.Sources{Flags: cmd.Flags(), Environ: a.environ}); err != nil {
				return "", nil, asUsage(err)
			}
		}
		keys, err = config.ReadKeyFile(cmp.Or(*keyFile, servedKeyFile))
		return datadir.ForCommand(cmp.Or(dir, servedDir)), keys, err
	}
}

func (a *app) nodeInspectCommand(keyFile *string) *cobra.Command {
	var what node.Inspection
	cmd := &cobra.Command{
		Use:   "inspect [--data-dir DIR]",
		Short: "Print the content of a stopped node's data directory",
		Long: `Print the content of a stopped node's data directory: identity, cluster, votes, the
bounds of the Raft log, the newest snapshot, counters and settings. Nothing in the
directory is changed, so it may be mounted read-only.

After a crash the write-ahead logs are replayed in a temporary directory (TMPDIR), which
needs space for a copy of them and of the Raft log.`,
		Args: cobra.NoArgs,
	}
	dataDir := a.addDataDirFlags(cmd, keyFile)
	cmd.RunE = func(*cobra.Command, []string) error {
		dir, keys, err := dataDir()
		if err != nil {
			return err
		}
		what.EncryptionKeys = keys
		return node.Inspect(a.out, dir, what)
	}
	cmd.Flags().BoolVar(&what.Keys, "keys", false, "print every key of the data store too: records, history, changes, outcomes")
	cmd.Flags().BoolVar(&what.Log, "log", false, "print every entry of the Raft log too")
	cmd.Flags().BoolVar(&what.Recover, "recover", false, "run crash recovery in the directory itself, which changes it; this needs no temporary space")
	return cmd
}

func (a *app) nodeMoveCommand(keyFile *string) *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "move [--data-dir DIR] --yes",
		Short: "Confirm that a node has moved, so that it keeps its data and its vote",
		Long: `Confirm that a data directory has moved to another address or name, and is no copy.

Away from its home, a node takes no part in its cluster. It joins as a new server
and gets all data again, if a majority runs without it. This command saves that
copy, and is the way back if a majority has moved at once.

Run it on each moved node while the node waits, or at most a day before its start.
Erase the former disks first: a majority of them would accept writes as a second cluster.`,
		Args: cobra.NoArgs,
	}
	dataDir := a.addDataDirFlags(cmd, keyFile)
	cmd.RunE = func(*cobra.Command, []string) error {
		if !yes {
			return asUsage(errors.New("make sure that no other copy of this data directory runs again, and add --yes"))
		}
		dir, _, err := dataDir()
		if err == nil {
			err = node.ConfirmMove(dir)
		}
		if err == nil {
			fmt.Fprintln(a.out, "The move is confirmed. A waiting node goes on by itself; start a stopped one within a day.")
		}
		return err
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "confirm that no other copy of the data directory will run")
	return cmd
}

// neverOldData warns of a split brain after a node has become a new cluster.
const neverOldData = "Never start another node with its old data: a majority of them would accept writes as a second cluster."

func (a *app) nodeRecoverCommand(keyFile *string) *cobra.Command {
	var yes, replaceLog bool
	cmd := &cobra.Command{
		Use:   "recover [--data-dir DIR] [--yes]",
		Short: "Recover from quorum loss by making this node a one-node cluster",
		Long: `Make a stopped node a cluster of one with all its data. This is for a cluster that
has lost a majority of its voters for good, or whose only node has lost its Raft log.

Without --yes it only prints the term and the index of the node's last log entry, and
changes nothing. Run it on every remaining node, and then with --yes on the one with
the newest entry. Writes that only the lost nodes had are lost.

The directory may be a copy that was made while its node ran. --yes verifies all data first.
A corrupt, missing or older Raft log is used as far as it continues the data, and is then
kept in DIR/lost-TIME. A warning names the entries that are given up, also without --yes.

The recovered cluster has a new id, so it rejects nodes with data of the old one.
` + neverOldData,
		Args: cobra.NoArgs,
	}
	dataDir := a.addDataDirFlags(cmd, keyFile)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		dir, keys, err := dataDir()
		if err != nil {
			return err
		}
		recovery := node.Recovery{Dir: dir, EncryptionKeys: keys, Warn: a.warnOf, ReplaceLog: replaceLog}
		if yes {
			err := recovery.Run(cmd.Context())
			if err == nil {
				fmt.Fprintln(a.out, "This node is a cluster of one: start it. Then start the others with empty data directories "+
					"and without bootstrap-expect, and they join it.\n"+neverOldData)
			}
			return err
		}
		term, index, err := node.LastEntry(dir, keys)
		if err == nil {
			fmt.Fprintf(a.out, "The last log entry has term %d and index %d.\nCompare all nodes that are left: the newest entry has "+
				"the highest term, and of equal terms the highest index. Run this again with --yes on that node only.\n"+
				"Writes that only the lost nodes had are lost then. If a majority of the voters can still be started, do that instead.\n", term, index)
			if err := recovery.Preview(); err != nil {
				return fmt.Errorf("compare the Raft log with the data: %w", err)
			}
		}
		return err
	}
	cmd.Flags().BoolVar(&yes, "yes", false, "make this node a cluster of one")
	cmd.Flags().BoolVar(&replaceLog, "replace-log", false,
		"set an unusable Raft log aside even if another disk, key or copy may give up fewer writes")
	return cmd
}

func (a *app) nodeUpgradeCommand(keyFile *string) *cobra.Command {
	var opts node.UpgradeOptions
	cmd := &cobra.Command{
		Use:   "upgrade [--data-dir DIR]",
		Short: "Convert a data directory of format 1 into that of a cluster of one",
		Long: `Convert a data directory of format 1, which the first release wrote.

Stop all clients, and wait until sett status of the old version shows the same revision on
every node. Stop all nodes with SIGTERM, and run this command on one of them, as the user
that runs the node. Then start that node: it is a cluster of one. The others join it with
empty data directories.

Every key keeps its value, content type, expiry, version and both revisions. The cluster
keeps its name and its settings. Older history counts as compacted. Pins, and the results
of requests with an idempotency key, are not kept. The digests in sett status may change.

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
