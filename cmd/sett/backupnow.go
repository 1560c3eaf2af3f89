package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv/input"
)

// addBackupNow adds --now to the command that saves a file.
func addBackupNow(cmd *cobra.Command, conn *connection) {
	now := cmd.Flags().Bool("now", false, "in place of FILE: save a full backup at the cluster's backup-target")
	cmd.Long += `

With --now and no FILE, the leader saves a full backup at its backup-target. The command
waits until that is verified.`
	checkFile, saveFile := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if !*now {
			return checkFile(cmd, args)
		}
		if len(args) > 0 {
			return usagef("--now saves at the cluster's backup-target; leave out --now or the file")
		}
		for _, name := range []string{
			"since", "replaced", "consistency", "from", "rate", "force", "at", "revision", "pass-file", "key-file",
		} {
			if cmd.Flags().Changed(name) {
				return usagef("--now uses the cluster's backup settings; leave out --%s", name)
			}
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*now {
			return saveFile(cmd, args)
		}
		return conn.save(conn.backupNow)
	}
}

func (c *connection) backupNow(ctx context.Context, cl *client.Client) error {
	saved, err := cl.BackupNow(ctx)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("saved revision %d at the backup target: %s", saved.Revision, input.Printable(saved.File))
	return c.printResult(saved, saved.Revision, text)
}
