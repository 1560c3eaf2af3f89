package main

import (
	"fmt"
	"os"
	"strings"
)

// commandError is the failure of the command of sett queue work. Its text is the reason of a dead job.
type commandError struct {
	state  *os.ProcessState
	stderr tail
}

// status returns the exit code or the signal.
func (e *commandError) status() string {
	if !e.state.Exited() {
		return e.state.String()
	}
	return fmt.Sprint("exit code ", e.state.ExitCode())
}

func (e *commandError) Error() string {
	if text := strings.TrimSpace(strings.ToValidUTF8(string(e.stderr), "?")); text != "" {
		return e.status() + ": " + text
	}
	return e.status()
}

// tailBytes leaves space for the status in a reason, which has up to 1024 bytes.
const tailBytes = 900

// tail is a writer that keeps the last tailBytes bytes.
type tail []byte

func (t *tail) Write(p []byte) (int, error) {
	*t = append(*t, p[max(len(p)-tailBytes, 0):]...)
	*t = (*t)[max(len(*t)-tailBytes, 0):]
	return len(p), nil
}
