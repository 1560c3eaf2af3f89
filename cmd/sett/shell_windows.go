package main

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"syscall"
)

// shellCommand returns a command that runs line in the system's shell. /V:ON enables !NAME!, which inserts a variable as text.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	// cmd.exe doesn't understand the backslashes with which Go escapes the quotes in an argument.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /D /V:ON /S /C "` + line + `"`}
	return cmd
}
