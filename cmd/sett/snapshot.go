package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) snapshotCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "snapshot", Short: "Back up and restore the data of a running cluster"}
	cmd.AddCommand(a.snapshotSaveCommand(), a.snapshotListCommand(), a.snapshotInspectCommand(), a.snapshotVerifyCommand(), a.snapshotRestoreCommand(), a.snapshotRollingCommand())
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
	cmd := a.snapshotRestoreCommand()
	cmd.Short += " (same as snapshot restore)"
	return cmd
}

func (a *app) snapshotVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify FILE [INCREMENT...]",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it. A FILE may be an address s3://BUCKET/KEY,
or - for standard input.`,
		Args: cobra.MinimumNArgs(1),
	}
	out := a.outputFlag(cmd)
	secrets := addSecretFlags(cmd)
	cmd.RunE = func(_ *cobra.Command, args []string) error {
		r, err := checkBackups(args, secrets, nil)
		if err != nil {
			return err
		}
		return out.printResult(r, r.Revision, fmt.Sprintf("complete: %d entries up to revision %d, SHA-256 %s", r.Keys, r.Revision, r.SHA256))
	}
	return cmd
}
