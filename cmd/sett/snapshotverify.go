package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/cli/backups"
	"github.com/settkv/sett/kv"
)

func (a *app) snapshotVerifyCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "verify {FILE [INCREMENT...] | TARGET [--at TIME]}",
		Short: "Check a backup completely, without restoring it",
		Long: `Read a backup to its end and compare it with its checksums. Several files are checked as
a chain: each has to continue the one before it. A FILE may be an address s3://BUCKET/KEY,
or - for standard input.

` + targetHelp,
		Args: cobra.MinimumNArgs(1),
	}
	out := a.outputFlag(cmd)
	source := a.addSourceFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		chain, err := source.chain(args)
		if err != nil {
			return err
		}
		r, err := chain.Verify(cmd.Context(), nil)
		if err != nil {
			return err
		}
		return out.printResult(r, r.Revision, fmt.Sprintf("complete: %d entries up to revision %d, SHA-256 %s", r.Keys, r.Revision, r.SHA256))
	}
	return cmd
}

// checkBackups reads and verifies the chain of the files at the addresses.
func checkBackups(addresses []string, secrets *secretFlags, each func(*kv.BackupEntry)) (backups.Report, error) {
	c, err := secrets.chain(addresses)
	if err != nil {
		return backups.Report{}, err
	}
	return c.Verify(secrets.cmd.Context(), each)
}
