package main

import "github.com/spf13/cobra"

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
