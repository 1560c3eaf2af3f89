//go:build unix

package main

import (
	"context"
	"os/exec"
)

// shellCommand returns a command that runs line in the system's shell.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", line)
}
