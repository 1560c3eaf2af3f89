package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// CheckRepeats returns an error if args give different values to a flag that takes one. pflag would keep the last.
// It leaves all other mistakes to cobra.
//
// The settings of sett serve are exempt, because units and charts override their own flags with later ones.
func CheckRepeats(root *cobra.Command, args []string) (repeat error) {
	cmd, rest, _ := root.Find(args)
	if cmd == nil || cmd.DisableFlagParsing || cmd.Name() == "serve" {
		return nil
	}
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.SetOutput(io.Discard)
	fs.AddFlagSet(cmd.Flags())
	fs.AddFlagSet(cmd.InheritedFlags())
	given := map[string]string{}
	_ = fs.ParseAll(rest, func(f *pflag.Flag, value string) error {
		earlier, again := given[f.Name]
		given[f.Name] = value
		// A bare --prefix takes the command's argument, so two of them may mean two prefixes.
		if again && !isList(f) && (value != earlier || f.NoOptDefVal != "" && f.Value.Type() != "bool") {
			repeat = fmt.Errorf("--%s is given twice, but %s takes one value for it", f.Name, cmd.CommandPath())
		}
		return repeat
	})
	return repeat
}

// isList reports whether f collects the values of all its uses.
func isList(f *pflag.Flag) bool {
	kind := f.Value.Type()
	return slices.Contains([]string{"strings", "stringArray", "stringSlice"}, kind) || strings.HasPrefix(kind, "list of ")
}
