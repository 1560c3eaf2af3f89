package main

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/internal/files"
)

// withOnce adds the flag --once to sett init. Nodes that have all lost their disks look like new ones, so a job that
// runs at each start needs a record elsewhere.
func (a *app) withOnce(cmd *cobra.Command) *cobra.Command {
	var mark string
	cmd.Flags().Var((*nonEmpty)(&mark), "once",
		"do nothing if this file exists, and create it once the cluster is ready; keep it off the nodes' disks")
	cmd.MarkFlagsMutuallyExclusive("once", "revoke-earlier")
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if mark == "" {
			return run(cmd, args)
		}
		_, err := os.Stat(mark)
		if err == nil {
			fmt.Fprintf(a.err, "%s exists, so the cluster was formed before; to form a new one, leave out --once\n", mark)
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		probe, err := files.Unnamed(filepath.Dir(mark))
		if err != nil {
			return fmt.Errorf("no cluster was formed, because --once can't create %s: %w", mark, err)
		}
		probe.Close()
		if err := run(cmd, args); err != nil {
			return err
		}
		return files.Replace(mark, []byte("While this file exists, sett init --once forms no cluster.\n"))
	}
	return cmd
}
