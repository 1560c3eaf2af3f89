package cli

import (
	"cmp"
	"context"
	"os"
	"os/exec"
	"strings"
	"syscall"
)

// DefaultEditor is the editor if the user names none. EditedFile is the word by which a shell line names the file.
const (
	DefaultEditor = "notepad"
	EditedFile    = `"!EDITED_FILE!"`
)

// ShellCommand returns a command that runs line in cmd.exe. /V:ON enables !NAME!, which inserts a variable as text.
func ShellCommand(ctx context.Context, line string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, cmp.Or(os.Getenv("ComSpec"), "cmd.exe"))
	// cmd.exe doesn't understand the backslashes with which Go escapes the quotes in an argument.
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd.exe /D /V:ON /S /C "` + line + `"`}
	return cmd
}

// CheckShellLine returns an error if line begins with a file that can't be run. Any other word may be built into the
// shell.
func CheckShellLine(_ context.Context, line string, _ []string) error {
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
