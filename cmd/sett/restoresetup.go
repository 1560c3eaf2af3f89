package main

import (
	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/transfer"
)

const setupHelp = `To replace a lost cluster, start empty nodes and restore its TARGET. With --with-setup its
newest tokens, users, policies, quotas and settings come back before any key can be read.
That fails in a cluster that has revoked a token. On a terminal, and for a TARGET in a secure
cluster, it is the default if the cluster has never had a key, or if only the backup requires
tokens. With --keys-only, the default otherwise, only keys change.`

// setupFlags say whether a restore brings back tokens, users, policies, quotas and settings.
type setupFlags struct{ with, keysOnly bool }

func (f *setupFlags) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&f.with, "with-setup", false, "also restore the tokens, users, policies, quotas and settings")
	cmd.Flags().BoolVar(&f.keysOnly, "keys-only", false, "leave out the tokens, users, policies, quotas and settings")
}

// check rejects contradictory flags. partial is set for a restore of some keys.
func (f *setupFlags) check(partial bool) error {
	switch {
	case f.with && f.keysOnly:
		return usagef("give --with-setup or --keys-only, not both")
	case f.with && partial:
		return usagef("--with-setup restores a whole cluster, so it can't be combined with --prefix or --missing-only")
	}
	return nil
}

// choice returns the choice of the flags, or the command's default if none is given.
func (f *setupFlags) choice(usual transfer.SetupChoice) transfer.SetupChoice {
	switch {
	case f.with:
		return transfer.WithSetup
	case f.keysOnly:
		return transfer.KeysOnly
	}
	return usual
}
