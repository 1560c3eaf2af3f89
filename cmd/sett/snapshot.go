package main

import (
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "Back up and restore a running cluster, also rolling (node by node)"}
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotListCommand(), a.snapshotInspectCommand(), a.snapshotVerifyCommand(),
		notRolling(a.snapshotRestoreCommand(), "rolling"), notRolling(a.snapshotRollingCommand(), "restore"),
		a.snapshotRollingRestoreCommand())
	return cmd
}

// backupCommand is sett backup, a shorter name of sett snapshot save.
func (a *app) backupCommand() *cobra.Command {
	cmd := a.snapshotSaveCommand()
	cmd.Use, cmd.Short = "backup"+strings.TrimPrefix(cmd.Use, cmd.Name()), cmd.Short+" (same as snapshot save)"
	return cmd
}

// restoreCommand is sett restore, a shorter name of sett snapshot restore.
func (a *app) restoreCommand() *cobra.Command {
	cmd := notRolling(a.snapshotRestoreCommand(), "rolling")
	cmd.Short += " (same as snapshot restore)"
	return cmd
}
