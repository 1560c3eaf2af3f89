package supervise

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/settkv/sett/internal/testing/check"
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
