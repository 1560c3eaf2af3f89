package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/config"
)

// typeFlags makes the flags of cmd and of all commands below it read values as the settings do.
func typeFlags(cmd *cobra.Command) {
	config.WrapFlags(cmd.Flags())
	config.WrapFlags(cmd.PersistentFlags())
	for _, sub := range cmd.Commands() {
		typeFlags(sub)
	}
	if cmd.HasSubCommands() {
		return
	}
	cmd.SetFlagErrorFunc(withFlagHint)
	// cobra checks the arguments between parsing the flags and any use of them.
	check := cmd.Args
	if check == nil {
		check = cobra.ArbitraryArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		config.FinishFlags(cmd.Flags())
		return withFlagHint(cmd, check(cmd, args))
	}
}

func withFlagHint(cmd *cobra.Command, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w%s", err, config.FlagHint(cmd.Flags(), err))
}

// prepare adds a step that checks flags or reads input before cmd runs. The steps run in order, until one fails.
func prepare(cmd *cobra.Command, step func(args []string) error) {
	earlier := cmd.PreRunE
	cmd.PreRunE = func(cmd *cobra.Command, args []string) error {
		if earlier != nil {
			if err := earlier(cmd, args); err != nil {
				return err
			}
		}
		return step(args)
	}
}
