package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/cli"
)

func (a *app) manCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "man DIR",
		Short:   "Write a man page for each command into a directory",
		Example: "  sett man ~/.local/share/man/man1 && man sett-put",
		Args:    cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			return cli.WriteManPages(args[0], cmd.Root())
		},
	}
}
