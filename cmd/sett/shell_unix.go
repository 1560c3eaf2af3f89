//go:build unix

package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"regexp"
)

// defaultEditor is the editor if the user names none. editedFile is the word by which a shell line names the file.
const defaultEditor, editedFile = "vi", `"$EDITED_FILE"`

// shellCommand returns a command that runs line in the system's shell.
func shellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "/bin/sh", "-c", line)
}

// shellWord matches a word whose expansion runs no command.
const shellWord = `(?:[^\s;&|<>()'"\x60\\]|\\.|'[^']*'|"[^"\x60(\\]*")+`

// firstProgram matches the assignments at the start of a line, a shell if one follows, and the next word.
const firstProgram = `^\s*((?:\w+=(?:` + shellWord + `)?[\s;]+)*)((?:ba)?sh +)?(` + shellWord + `)(?:[\s;&|]|$)`

// checkShellLine returns an error if line has a syntax error, or begins with a program that can't be run. It executes
// no part of line.
func checkShellLine(ctx context.Context, line string, environ []string) error {
	if out, err := exec.CommandContext(ctx, "/bin/sh", "-n", "-c", line).CombinedOutput(); err != nil {
		return fmt.Errorf("%s (%w)", bytes.TrimSpace(out), err)
	}
	m := regexp.MustCompile(firstProgram).FindStringSubmatch(line)
	if m == nil {
		return nil
	}
	test := `case ${1-:} in *=*) ;; */*) test -f "$1" && test -x "$1" ;; *) command -v "${1-:}" ;; esac`
	if m[2] != "" {
		test = `command -v ` + m[2] + `&& case $1 in [-+]*) ;; *) test -r "$1" || command -v "$1" ;; esac`
	}
	find := shellCommand(ctx, m[1]+"\nset -- "+m[3]+"\n"+test)
	find.Env = environ
	if find.Run() != nil {
		return fmt.Errorf("%s is not found, or is not executable", m[2]+m[3])
	}
	return nil
}
