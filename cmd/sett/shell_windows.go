package main

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// defaultEditor is the editor if the user names none. editedFile is the word by which a shell line names the file.
const defaultEditor, editedFile = "notepad", `"!EDITED_FILE!"`

// shellCommand returns a command that runs line in the system's shell. /V:ON enables !NAME!, which inserts a variable as text.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	// cmd.exe doesn't understand the backslashes with which Go escapes the quotes in an argument.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /D /V:ON /S /C "` + line + `"`}
	return cmd
}

// checkShellLine returns an error if line begins with a file that can't be run. Any other word may be built into the
// shell.
func checkShellLine(_ context.Context, line string, _ []string) error {
	program, _, _ := strings.Cut(strings.TrimSpace(line), " ")
	if strings.HasPrefix(program, `"`) {
		program = strings.Split(line, `"`)[1]
	}
	if !strings.ContainsAny(program, `.\/`) || strings.ContainsAny(program, "%!&|<>") {
		return nil
	}
	if path, err := exec.LookPath(program); path == "" { // the shell also runs a file of the current directory
		return err
	}
	return nil
}
