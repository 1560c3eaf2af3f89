//go:build unix

package main

import (
	"bufio"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/settkv/sett/test/long"
)

func TestQueueWorkWithBrokenOutput(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	runParallel(t, map[string]func(*testing.T){
		"blocked stderr": func(t *testing.T) { c.testBrokenStderr(t, "blocked") },
		"closed stderr":  func(t *testing.T) { c.testBrokenStderr(t, "closed") },
		"closed stdout":  c.testClosedStdout, "hangup": c.testHangup,
	})
}

func TestQueueWorkStopsDuringOutage(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	c.putJobs(t, "outage", "a")
	gate := filepath.Join(t.TempDir(), "gate")
	must(t, syscall.Mkfifo(gate, 0o600))
	r, w := newPipe(t)
	cmd := c.startWorkerWith(t, w, nil, "outage", "--timeout", "1s", "--", "sh", "-c", `echo; cat "$0"`, gate)
	awaitLine(t, r, "")
	must(t, c.node.Process.Signal(syscall.SIGSTOP))
	defer func() { must(t, c.node.Process.Signal(syscall.SIGCONT)) }()
	_, err := syscall.Wait4(c.node.Process.Pid, nil, syscall.WUNTRACED, nil) // until the node has stopped
	must(t, err)
	must(t, os.WriteFile(gate, nil, 0o600))
	awaitLine(t, r, "the cluster is unavailable") // the command has succeeded
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	must(t, cmd.Process.Signal(syscall.SIGINT))
	awaitExit(t, cmd, exitOther)
}

func newPipe(t *testing.T) (r, w *os.File) {
	r, w, err := os.Pipe()
	must(t, err)
	t.Cleanup(func() { _, _ = r.Close(), w.Close() })
	must(t, r.SetDeadline(time.Now().Add(time.Minute)))
	return r, w
}

// awaitLine reads until a line contains text. It may read further.
func awaitLine(t *testing.T, r *os.File, text string) {
	t.Helper()
	for lines := bufio.NewScanner(r); lines.Scan(); {
		if strings.Contains(lines.Text(), text) {
			return
		}
	}
	t.Fatalf("no line has %q", text)
}

// startWorkerWith starts a worker with these streams. If stderr is nil, stdout gets both.
func (c *coordinator) startWorkerWith(t *testing.T, stdout, stderr *os.File, args ...string) *exec.Cmd {
	cmd := program(t, append([]string{"queue", "work", "--ttl", "4m", "--attempts", "1", "--delay", "1h"}, args...)...)
	cmd.Env = append(cmd.Env, c.env...)
	cmd.Stdout, cmd.Stderr = stdout, stdout
	if stderr != nil {
		cmd.Stderr = stderr
	}
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Process.Kill() })
	return cmd
}

// awaitExit checks the exit code of a process. It kills a process that hangs.
func awaitExit(t *testing.T, cmd *exec.Cmd, code int) {
	t.Helper()
	defer time.AfterFunc(time.Minute, func() { _ = cmd.Process.Kill() }).Stop()
	_ = cmd.Wait() // ProcessState has the result
	if cmd.ProcessState.ExitCode() != code {
		t.Errorf("the worker ended with %v, want exit code %d", cmd.ProcessState, code)
	}
}

// testBrokenStderr runs a good and a bad job, which write more than a pipe holds.
func (c *coordinator) testBrokenStderr(t *testing.T, queue string) {
	c.putJobs(t, queue, "0", "1")
	r, w := newPipe(t)
	if queue == "closed" {
		must(t, r.Close())
	}
	_, stdout := newPipe(t)
	cmd := c.startWorkerWith(t, stdout, w, queue, "--", "sh", "-c", `seq 100000 >&2 && exit $SETT_JOB_ID`)
	dead := c.awaitJobs(t, queue, [4]uint64{0, 0, 0, 1}).DeadJobs
	if len(dead) != 1 || dead[0].ID != "1" || !strings.HasSuffix(dead[0].Reason, "\n100000") {
		t.Errorf("the dead jobs are %+v", dead)
	}
	must(t, cmd.Process.Signal(syscall.SIGTERM))
	awaitExit(t, cmd, exitDone)
}

// testClosedStdout also shows that the command does not ignore SIGPIPE, because it would then succeed.
func (c *coordinator) testClosedStdout(t *testing.T) {
	c.putJobs(t, "stdout", "a", "b")
	r, w := newPipe(t)
	must(t, r.Close())
	_, stderr := newPipe(t)
	awaitExit(t, c.startWorkerWith(t, w, stderr, "stdout", "--", "sh", "-c", "echo; true"), exitOther)
	c.awaitJobs(t, "stdout", [4]uint64{1, 1, 0, 0})
}

func (c *coordinator) testHangup(t *testing.T) {
	c.putJobs(t, "hangup", "a", "b")
	gate := filepath.Join(t.TempDir(), "gate")
	must(t, syscall.Mkfifo(gate, 0o600))
	r, w := newPipe(t)
	// The worker would inherit an ignored SIGHUP, as under nohup, unless this process handles the signal.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, syscall.SIGHUP)
	defer signal.Stop(handled)
	cmd := c.startWorkerWith(t, w, nil, "hangup", "--", "sh", "-c", `echo; cat "$0"`, gate)
	awaitLine(t, r, "")
	must(t, cmd.Process.Signal(syscall.SIGHUP))
	awaitLine(t, r, "waiting for the running jobs")
	must(t, os.WriteFile(gate, nil, 0o600))
	awaitExit(t, cmd, exitDone)
	c.awaitJobs(t, "hangup", [4]uint64{1, 0, 0, 0})
}
