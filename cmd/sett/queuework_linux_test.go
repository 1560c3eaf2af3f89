package main

import (
	"bufio"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/settkv/sett/test/long"
)

func TestQueueWorkSession(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	runParallel(t, map[string]func(*testing.T){
		"killed": func(t *testing.T) { c.testOtherGroup(t, "killed", -1, syscall.SIGKILL) },
		"second signal": func(t *testing.T) {
			c.testOtherGroup(t, "second", exitOther, syscall.SIGTERM, syscall.SIGINT)
		},
		"terminal": c.testNoTerminal,
	})
}

// testOtherGroup ends a worker whose script calls timeout, which makes a process group of its own.
func (c *coordinator) testOtherGroup(t *testing.T, queue string, code int, signals ...syscall.Signal) {
	_, err := exec.LookPath("timeout")
	long.Need(t, "timeout", err, exec.ErrNotFound)
	c.putJobs(t, queue, "a")
	r := c.start(t, "queue", "work", queue, "--ttl", "4m", "--", "sh", "-c",
		`cat >/dev/null; timeout 100 sh -c 'trap "" TERM; echo started; sleep 60; echo survived'; true`)
	for _, sig := range signals {
		must(t, r.Process.Signal(sig))
	}
	r.end(t, code)
}

// testNoTerminal runs a command that tries to take the terminal, where it would get Ctrl-C instead of the worker.
func (c *coordinator) testNoTerminal(t *testing.T) {
	c.putJobs(t, "terminal", "a")
	cmd, user := c.atTerminal(t, `exec "$0" queue work terminal --ttl 4m -- sh -c '
		if stty -echo </dev/tty; then echo ready with it; else echo ready without it; fi 2>/dev/null; exec sleep 60'`)
	for lines := bufio.NewScanner(user); lines.Scan(); { // until no process has the terminal
		var err error
		switch line := lines.Text(); {
		case line == "ready with it":
			t.Fatal("the command has the terminal")
		case line == "ready without it":
			_, err = user.WriteString("\x03")
		case strings.Contains(line, "waiting for the running jobs"):
			err = cmd.Process.Signal(syscall.SIGTERM)
		}
		must(t, err)
	}
	_ = cmd.Wait() // ProcessState has the result
	if cmd.ProcessState.ExitCode() != exitOther {
		t.Errorf("the worker ended with %v", cmd.ProcessState)
	}
}
