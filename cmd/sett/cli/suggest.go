package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv/input"
)

// AllCommands is the word after help that lists all commands.
const AllCommands = "all"

// seeHelp appends a pointer to the help of cmd to a usage error.
func seeHelp(err error, cmd *cobra.Command) error {
	return fmt.Errorf("%w; see %q", err, cmd.CommandPath()+" --help")
}

// CheckCommand rejects a command line with an unknown command or subcommand. Cobra would report a flag of the intended command
// first, or print some help and exit with 0.
func CheckCommand(root *cobra.Command, args []string) error {
	if len(args) > 0 && strings.HasPrefix(args[0], cobra.ShellCompRequestCmd) {
		return nil
	}
	if slices.Equal(args, []string{"help", AllCommands}) {
		return nil
	}
	if len(args) > 0 && args[0] == "help" {
		args = args[1:]
	}
	cmd, rest, _ := root.Find(args) // its error is about the same unknown command
	words := commandWords(rest)
	if !cmd.HasSubCommands() || len(words) == 0 {
		return nil
	}
	hint := DidYouMean(suggestCommand(cmd, words[0]))
	if cmd == root {
		return seeHelp(fmt.Errorf("unknown command %q%s", words[0], hint), cmd)
	}
	return seeHelp(fmt.Errorf("%s has no command %q%s; it has %s", cmd.Name(), words[0], hint, subcommandNames(cmd)), cmd)
}

// commandWords returns the arguments that are neither flags nor their values. As cobra does, it assumes that an unknown flag has a value.
func commandWords(args []string) (words []string) {
	for i := 0; i < len(args) && args[i] != "--"; i++ {
		switch arg := args[i]; {
		case !strings.HasPrefix(arg, "-"):
			words = append(words, arg)
		case slices.Contains([]string{"-h", "--help", "-v", "--version"}, arg):
		case !strings.Contains(arg, "=") && (len(arg) == 2 || strings.HasPrefix(arg, "--")):
			i++
		}
	}
	return words
}

func subcommandNames(cmd *cobra.Command) string {
	var names []string
	for _, sub := range cmd.Commands() {
		names = append(names, sub.Name())
	}
	return strings.Join(names, ", ")
}

// suggestCommand returns the command that a word most likely means, or "". It follows parent, which does not know it.
func suggestCommand(parent *cobra.Command, word string) string {
	var names []string
	paths := map[string]string{}
	for _, sub := range parent.Commands() {
		for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
			names, paths[name] = append(names, name), sub.CommandPath()
		}
	}
	if name := input.Closest(word, names); name != "" {
		return paths[name]
	}
	for _, group := range parent.Commands() { // as in sett save
		if sub, _, err := group.Find([]string{word}); err == nil && sub != group {
			return sub.CommandPath()
		}
	}
	return ""
}

// Explain adds advice to an error from parsing the flags or checking the arguments of cmd.
func Explain(cmd *cobra.Command, err error) error {
	hint := config.FlagHint(cmd.Flags(), err)
	unknown, ok := errors.AsType[*pflag.NotExistError](err)
	if ok && cmd.Name() == "restore" && unknown.GetSpecifiedName() == "rolling" {
		hint = DidYouMean("sett snapshot rolling-restore")
	}
	takesArguments := strings.Contains(cmd.Use, " ")
	if arg, ok := config.UnknownShortFlag(err); ok && hint == "" && takesArguments {
		hint = fmt.Sprintf("; if %s is not a flag of sett, put -- before the arguments, or before a command to run", arg)
	}
	return seeHelp(fmt.Errorf("%w%s", err, hint), cmd)
}

// MissingSubcommand returns the error for a command line that ends with cmd, which has subcommands.
func MissingSubcommand(cmd *cobra.Command) error {
	return seeHelp(fmt.Errorf("%s needs one of these commands: %s", cmd.Name(), subcommandNames(cmd)), cmd)
}
