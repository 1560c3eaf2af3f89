package supervise

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/test/check"
)

func TestMain(m *testing.M) {
	if err := RunHelper(); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

// The orders end between the start of a command and the order that names its session, as if the worker were killed.
func TestGuardKillsASessionThatItWasNotTold(t *testing.T) {
	g, err := newGroup(nil)
	check.Must(t, err)
	defer g.close()
	_, err = fmt.Fprintln(g.orders, orderExpect, 7)
	check.Must(t, err)
	cmd := exec.Command("sh", "-c", "(sleep 30; echo survived) & echo started; wait")
	cmd.Env = append(os.Environ(), startMark(g.guard.Process.Pid, 7))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdoutPipe()
	check.Must(t, err, cmd.Start())
	out := bufio.NewReader(pipe)
	_, err = out.ReadString('\n')
	check.Must(t, err, g.orders.Close())
	if rest, err := io.ReadAll(out); len(rest) > 0 || err != nil || cmd.Wait() == nil {
		t.Errorf("the command said %q, and ended with %v: %v", rest, cmd.ProcessState, err)
	}
}

func TestOrphansOfAJobAreReaped(t *testing.T) {
	check.Must(t, unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)) // like the first process of a container
	defer unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
	cmd := exec.Command("sh", "-c", "sleep 30 & echo $!")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	pipe, err := cmd.StdoutPipe()
	check.Must(t, err, cmd.Start())
	var orphan int
	_, err = fmt.Fscan(pipe, &orphan)
	awaitEnd := func(pid int) error { return unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil) }
	check.Must(t, err, awaitEnd(cmd.Process.Pid), syscall.Kill(orphan, syscall.SIGKILL), awaitEnd(orphan))
	reapOrphans()
	if err := syscall.Kill(orphan, 0); !errors.Is(err, syscall.ESRCH) {
		t.Errorf("the orphan still exists: %v", err)
	}
	if err := cmd.Wait(); err != nil {
		t.Errorf("the command has lost its exit code: %v", err)
	}
}
