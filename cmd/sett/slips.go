package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/kv/input"
)

// commandWords are subcommands that people try, and that sett snapshot may lack.
var commandWords = strings.Fields("help status show info check create now full delete rm prune")

// fileArgument checks the arguments of a command that writes a FILE. It refuses a new FILE that reads as a subcommand.
// count checks the number of arguments.
func (a *app) fileArgument(count cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 || len(args) == 1 && input.Stat(args[0]) != nil {
			return count(cmd, args)
		}
		word := strings.ToLower(args[0])
		advice := ""
		meant, rest, err := cmd.Root().Find([]string{"snapshot", word})
		if err == nil && len(rest) == 0 {
			advice = "; there is " + meant.CommandPath()
		} else if !slices.Contains(commandWords, word) {
			return count(cmd, args)
		} else if (word == "now" || word == "full") && cmd.Flags().Lookup("now") != nil {
			advice = "; --now saves a full backup at the backup-target"
		}
		return usagef("%s writes a FILE, and has no command %s%s. For a file of that name, write ./%[2]s",
			cmd.CommandPath(), args[0], advice)
	}
}
