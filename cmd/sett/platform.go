package main

import (
	"fmt"

	"github.com/spf13/cobra"
)

// refuseNodeCommands makes the commands that use a data directory fail if the operating system goos can't run a node. Their
// help stays available.
func refuseNodeCommands(root *cobra.Command, goos string) {
	if goos != "windows" {
		return
	}
	refuse := func(cmd *cobra.Command, _ []string) error {
		return fmt.Errorf("%s does not run on Windows: run nodes on Linux or macOS, in WSL or in a container; the client commands work here", cmd.CommandPath())
	}
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "serve", "dev", "etcd":
			cmd.RunE = refuse
		case "node":
			for _, sub := range cmd.Commands() {
				sub.RunE = refuse
			}
		}
	}
}
