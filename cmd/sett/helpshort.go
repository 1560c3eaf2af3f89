package main

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/cmd/sett/cli"
)

// everydayCommands are the sections of sett --help, which must fit a screen of 24 lines and 80 columns.
var everydayCommands = []struct {
	title string
	rows  []helpRow
}{
	{"Cluster", []helpRow{
		{"dev", "Run a local cluster, to try things out"},
		{"serve", "Run one node of a cluster"},
		{"init", "Form a new cluster, once"},
		{"join", "Add a running node to the cluster"},
		{"status", "Show each node's role, lag and health"},
	}},
	{"Keys", []helpRow{
		{"put", "Store a value: sett put greeting hello"},
		{"get", "Print a value: sett get greeting"},
		{"del", "Delete a key, or all keys with a prefix"},
		{"ls", "List keys"},
	}},
	{"Backup and restore", []helpRow{
		{"backup", "Save a backup of a running cluster"},
		{"restore", "Replace the data of a running cluster by a backup"},
		{"snapshot rolling", "Back up every node in turn"},
		{"snapshot rolling-restore", "Restore a backup node by node"},
	}},
}

// overview adds the short help of the root command.
func (p *helpPage) overview() {
	p.text("Sett is a replicated key-value store. To try it out, run sett dev.")
	for _, section := range everydayCommands {
		p.list(section.title, section.rows)
	}
	p.text("\nClient commands find the cluster by --endpoints, SETT_ENDPOINTS or a context.\n" +
		`"sett COMMAND --help" describes a command. "sett help all" lists all commands.`)
}

// addHelpCommand adds cobra's help command to root, and teaches it the word that lists all commands.
func (a *app) addHelpCommand(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"}) // it was just added
	help.Use = "help [COMMAND | " + cli.AllCommands + "]"
	help.Short = "Describe a command, or list all commands"
	help.Long = `Describe a command. Without one, list the everyday commands. sett help all lists all
commands and the exit codes.`

	describe, complete := help.Run, help.ValidArgsFunction
	help.Run = func(cmd *cobra.Command, args []string) {
		if !slices.Equal(args, []string{cli.AllCommands}) {
			describe(cmd, args)
			return
		}
		root.InitDefaultHelpFlag()
		root.InitDefaultVersionFlag()
		a.printWholeHelp(root)
	}
	help.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		words, directive := complete(cmd, args, typed)
		if len(args) == 0 && strings.HasPrefix(cli.AllCommands, typed) {
			words = append(words, cobra.CompletionWithDesc(cli.AllCommands, "List all commands"))
		}
		return words, directive
	}
}
