package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/snapshot/restore"
)

const setupHelp = `To replace a lost cluster, start empty nodes and restore its TARGET. A cluster that has never
had a key also gets its newest tokens, users, policies, quotas and settings, before any key can
be read. With --with-setup any cluster gets them, or the command fails: for example if the cluster
has revoked a token. Data that required tokens goes into an open cluster only with --keys-only.`

func addWithSetupFlag(cmd *cobra.Command) {
	cmd.Flags().Bool("with-setup", false, "restore the tokens, users, policies, quotas and settings too, or fail")
}

// chooseSetup applies --with-setup and --keys-only to the preset o.
func chooseSetup(cmd *cobra.Command, keysOnly bool, o *restore.Options) error {
	with, _ := cmd.Flags().GetBool("with-setup") // the flag exists
	switch {
	case with && keysOnly:
		return usagef("give --with-setup or --keys-only, not both")
	case with && !o.Switches():
		return usagef("--with-setup restores a whole cluster, so it can't be combined with --prefix or --missing-only")
	case with:
		o.Setup = restore.WithSetup
	case keysOnly || !o.Switches() || cmd.Flags().Changed("with-setup"):
		o.Setup = restore.KeysOnly
	}
	return nil
}
