package cli

import (
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
)

// WrapFlags makes the flags of cmd and of all commands below it read values as the settings do.
func WrapFlags(cmd *cobra.Command) {
	config.WrapFlags(cmd.Flags())
	config.WrapFlags(cmd.PersistentFlags())
	for _, sub := range cmd.Commands() {
		WrapFlags(sub)
	}
	if cmd.HasSubCommands() {
		return
	}
	// cobra checks the arguments between parsing the flags and any use of them.
	check := cmd.Args
	if check == nil {
		check = cobra.ArbitraryArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		config.FinishFlags(cmd.Flags())
		return check(cmd, args)
	}
}

// NegativeLast allows `sett incr KEY -5`. It moves the negative number to the end of the arguments
// after "--", so that it is not parsed as a flag. The value of a flag stays in its place.
func NegativeLast(root *cobra.Command, args []string) []string {
	cmd, _, err := root.Find(args)
	if err != nil || cmd.Name() != "incr" || slices.Contains(args, "--") {
		return args
	}
	negative := regexp.MustCompile(`^-[0-9]`)
	for i := 0; i < len(args); i++ {
		if negative.MatchString(args[i]) {
			return slices.Concat(args[:i], args[i+1:], []string{"--", args[i]})
		}
		name, isFlag := strings.CutPrefix(args[i], "--")
		if f := cmd.Flags().Lookup(name); isFlag && f != nil && f.NoOptDefVal == "" {
			i++
		}
	}
	return args
}
