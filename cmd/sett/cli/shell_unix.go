//go:build unix

package cli

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"regexp"
)

// DefaultEditor is the editor if the user names none. EditedFile is the word by which a shell line names the file.
const (
	DefaultEditor = "vi"
	EditedFile    = `"$EDITED_FILE"`
)

// ShellCommand returns a command that runs line in the system's shell.
func ShellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", line)
}

// shellWord matches a word whose expansion runs no command.
const shellWord = `(?:[^\s;&|<>()'"\x60\\]|\\.|'[^']*'|"[^"\x60(\\]*")+`

// firstProgram matches the assignments at the start of a line, an interpreter if one follows, and the next word.
const firstProgram = `^\s*((?:\w+=(?:` + shellWord + `)?[\s;]+)*)((?:sh|bash|python3?) +)?(` + shellWord +
	`)(?:[\s;&|]|$)`

// CheckShellLine returns an error if line has a syntax error, or begins with a program that can't be run. If that is a
// shell script, its syntax counts too. args are the line's $1 and so on. It executes no part of line.
func CheckShellLine(ctx context.Context, line string, environ []string, args ...string) error {
	shell := func(args ...string) error {
		cmd := exec.CommandContext(ctx, "/bin/sh", args...)
		cmd.Env = environ
		out, err := cmd.CombinedOutput()
		if err != nil { // not wrapped: the exit code of a check is not that of the command
			return fmt.Errorf("%s (%s)", bytes.TrimSpace(out), err.Error())
		}
		return nil
	}
	m := regexp.MustCompile(firstProgram).FindStringSubmatch(line)
	if err := shell("-n", "-c", line); err != nil || m == nil {
		return err
	}
	onProgram := func(test string) error {
		return shell(append([]string{"-c", m[1] + "\nset -- " + m[3] + "\n" + test, "sh"}, args...)...)
	}
	test := `case ${1-:} in *=*) ;; */*) test -f "$1" && test -x "$1" ;; *) command -v "${1-:}" ;; esac`
	if m[2] != "" {
		test = `command -v ` + m[2] + `&& case $1 in [-+]*) ;; *) test -r "$1" && ! test -d "$1" || command -v "$1" ;; esac`
	}
	if onProgram(test) != nil {
		return fmt.Errorf("%s is not found, or is not executable", m[2]+m[3])
	}
	return onProgram("set -- \"$1\" " + m[2] + "\n" + scriptSyntax)
}

// scriptSyntax checks the file $1 with the shell $2, or with that of its first line. A carriage return is then a part
// of the shell's name, as it is for the kernel. The option extglob changes the syntax within a script.
const scriptSyntax = `case $2:$1 in :*/* | *sh:*) ;; *) exit 0 ;; esac
test -f "$1" && test -r "$1" || exit 0
shell=${2:-$(head -n 1 "$1" | sed -nE 's,^#! ?((/usr)?/bin/(env )?(ba)?sh[[:cntrl:]]?)$,\1,p' 2>/dev/null)}
test -z "$shell" || grep -q extglob "$1" || $shell -n "$1"`
