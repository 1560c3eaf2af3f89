package main

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/test/long"
)

// atTerminal starts a script of bash, in which $0 is sett, at a new terminal. It returns the other end of that.
func (c *coordinator) atTerminal(t *testing.T, script string) (*exec.Cmd, *os.File) {
	t.Helper()
	bash, err := exec.LookPath("bash")
	long.Need(t, "bash", err, exec.ErrNotFound)
	fd, err := unix.Open("/dev/ptmx", unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	must(t, err)
	user := os.NewFile(uintptr(fd), "terminal")
	t.Cleanup(func() { _ = user.Close() })
	must(t, unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	n, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	must(t, err)
	tty, err := os.OpenFile(fmt.Sprint("/dev/pts/", n), os.O_RDWR|unix.O_NOCTTY, 0)
	must(t, err)
	defer tty.Close()
	cmd := program(t)
	cmd.Path, cmd.Args, cmd.Env = bash, []string{"bash", "-c", script, cmd.Path}, append(cmd.Env, c.env...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = tty, tty, tty, &syscall.SysProcAttr{Setsid: true, Setctty: true}
	// A script starts background jobs with SIGINT ignored. bash would inherit that, unless this process handles the signal.
	handled := make(chan os.Signal, 1)
	signal.Notify(handled, os.Interrupt)
	defer signal.Stop(handled)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) })
	must(t, user.SetDeadline(time.Now().Add(time.Minute)))
	return cmd, user
}

func TestLockAtTerminal(t *testing.T) {
	t.Parallel()
	c := startCoordinator(t)
	const lock = `"$0" lock terminal --ttl 4m -- sh -c `
	for _, test := range []struct{ name, script, typed, want string }{
		{"input", lock + `'echo ready; read a; echo got $a'; read b; echo then $b`, "1\n2\n", "got 1;then 2"},
		{"prompt", lock + `'echo ready; read a </dev/tty; echo got $a' </dev/null; read b; echo then $b`, "1\n2\n", "got 1;then 2"},
		{"pager", lock + `'while echo; do sleep 0.1; done' | (read; echo ready; read a </dev/tty; echo got $a)`, "1\n", "got 1"},
		{"Ctrl-C", lock + `'echo ready; exec sleep 60'; echo next step`, "\x03", ""},
		{"Ctrl-C without input", lock + `'echo ready; exec sleep 60' </dev/null; echo next step`, "\x03", ""},
	} {
		cmd, user := c.atTerminal(t, "stty -echo; "+test.script)
		var got []string
		for lines := bufio.NewScanner(user); lines.Scan(); { // until no process has the terminal
			if lines.Text() != "ready" {
				got = append(got, lines.Text())
			} else if _, err := user.WriteString(test.typed); err != nil {
				t.Fatal(err)
			}
		}
		if strings.Join(got, ";") != test.want {
			t.Fatalf("%s: got %q, want %q", test.name, got, test.want)
		}
		_ = cmd.Wait() // the output has the result
	}
}

// timeout makes a process group of its own. The output of sett ends only when that group has ended.
func TestStepInAnotherGroupEndsWithTheLock(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	script := `timeout 1h sh -c 'echo $SETT_LOCK_LEASE; sleep 30; echo survived'; echo next step`
	start := func(name string) *running { return c.start(t, "lock", name, "--", "sh", "-c", script) }

	r := start("ended")
	must(t, r.Process.Signal(syscall.SIGTERM))
	r.end(t, 128+int(syscall.SIGTERM))

	r = start("revoked")
	sett(t, "", c.env, "lease", "revoke", r.first[0])
	r.end(t, exitOutcomeUnknown)

	r = start("killall")
	for _, pid := range childrenNamedLike(t, r.Process.Pid) {
		must(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	must(t, r.Process.Kill())
	r.end(t, -1)
}

func TestNodeAcceptsTheVariablesOfALock(t *testing.T) {
	long.Test(t)
	t.Parallel()
	r := startCoordinator(t).start(t, "lock", "node", "--", "sh", "-c", "env | grep GUARD")
	r.end(t, exitDone)
	if _, err := config.Load(config.Sources{Environ: r.first}); err != nil {
		t.Error(err)
	}
}

// childrenNamedLike returns the children of a process that killall would end with it.
func childrenNamedLike(t *testing.T, parent int) (pids []int) {
	t.Helper()
	name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", parent))
	must(t, err)
	all, err := filepath.Glob("/proc/[0-9]*/stat")
	must(t, err)
	quoted := regexp.QuoteMeta(strings.TrimSpace(string(name)))
	child := regexp.MustCompile(fmt.Sprintf(`^\d+ \(%s\) . %d `, quoted, parent))
	for _, path := range all {
		if stat, _ := os.ReadFile(path); child.Match(stat) {
			pid, err := strconv.Atoi(filepath.Base(filepath.Dir(path)))
			must(t, err)
			pids = append(pids, pid)
		}
	}
	return pids
}

// The output of sett ends only when the steps of all jobs have ended. The outer sett races with the worker's guards,
// so there are many of them.
func TestStepsOfAWorkersJobsEndWithTheLock(t *testing.T) {
	long.Test(t)
	t.Parallel()
	c := startCoordinator(t)
	ids := strings.Fields("a b c d e f g h")
	jobs := len(ids)
	c.putJobs(t, "nested", ids...)
	script := `cat >/dev/null; sh -c 'echo $SETT_LOCK_LEASE; sleep 30; echo survived'; true`
	r := c.start(t, "lock", "nested", "--ttl", "4s", "--", program(t).Path,
		"queue", "work", "nested", "--ttl", "4m", "--concurrency", strconv.Itoa(jobs), "--", "sh", "-c", script)
	for range jobs - 1 {
		_, err := r.out.ReadString('\n')
		must(t, err)
	}
	sett(t, "", c.env, "lease", "revoke", r.first[0])
	r.end(t, exitOutcomeUnknown)
}
