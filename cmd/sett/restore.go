package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/snapshot/restore"
	"github.com/settkv/sett/snapshot/restore/source"
)

// restoreCommand has the flags of sett restore.
type restoreCommand struct {
	*transferFlags
	keepRevisions, missingOnly bool
}

func (a *app) snapshotRestoreCommand() *cobra.Command { return a.newRestoreCommand().conn.cmd }

func (a *app) newRestoreCommand() *restoreCommand {
	cmd := &cobra.Command{
		Use:   "restore {FILE [INCREMENT...] | TARGET [--at TIME]} [--dry-run] [--prefix PREFIX]",
		Short: "Replace the data of a running cluster by a backup",
		Long: `Replace all data of a running cluster by a full backup and those that continue it. All
nodes switch at the same moment. Until then the old data is served, and it stays if the
restore fails. A FILE may be an address s3://BUCKET/KEY, or - for standard input.

` + targetHelp + `
A moment that the target hasn't reached is an error if the cluster has later changes.

On a terminal the command shows what would change, and asks, unless --yes is given or the
backup comes from standard input.
sett undo takes a restore back. The replaced data stays on disk until the undo window ends.
After another restore it stays only if it fits into undo-window-bytes and the free space.

With --prefix only keys with that prefix change: keys that differ from the backup are
put or deleted in ordinary transactions, and the history of all keys is kept. With
--missing-only absent keys are added in that way, and no other key changes.

With --keep-revisions the keys keep their revisions, leases can be renewed, and the cluster
continues at the backup's revision. That must be above the cluster's own, so use a new
cluster. Use it only for a backup that was saved after the last write.

With --dry-run nothing changes. The command reads the live data and prints how many keys
would be added, changed and deleted. For a TARGET, or with --list, it names them too.

` + formatsHelp + `
Only sett backup, sett export, a directory of Badger and etcd prove that they have all keys. Other
input deletes keys only with --prefix or --force. A --prefix that the input lacks exits with 3.

` + setupHelp,
		Args: cobra.MinimumNArgs(1),
	}
	r := &restoreCommand{transferFlags: a.addTransferFlags(cmd, "restore")}
	cmd.Flags().BoolVar(&r.keepRevisions, "keep-revisions", false,
		"keep revisions and renewable leases, to move the data to a new cluster")
	cmd.Flags().BoolVar(&r.missingOnly, "missing-only", false, "restore only the keys that are absent")
	addWithSetupFlag(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		t, err := r.open(args)
		if err != nil {
			return err
		}
		defer t.close()
		return t.run()
	}
	return r
}

// open checks the flags, and opens the backup.
func (r *restoreCommand) open(args []string) (*openTransfer, error) {
	o := restore.Restore()
	o.Prefix, o.KeepRevisions = r.prefix, r.keepRevisions
	if r.missingOnly {
		o.Mode = restore.AddMissing
	}
	if r.keepRevisions && !o.Switches() {
		return nil, usagef("--keep-revisions replaces all data, so it can't be combined with --prefix or --missing-only")
	}
	if err := chooseSetup(r.conn.cmd, r.keysOnly, &o); err != nil {
		return nil, err
	}
	return r.transferFlags.open(source.Config{Addresses: args, Options: o})
}
