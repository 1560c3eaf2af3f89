package supervise

import (
	"os"
	"os/exec"
	"strconv"
	"syscall"
	"time"
)

var forwardedSignals = []os.Signal{os.Interrupt, syscall.SIGTERM}

// processGroup is a command under a lock, with its descendants. It has no guard, so it outlives this process if that is killed.
type processGroup struct{ cmd *exec.Cmd }

func newGroup([]string) (*processGroup, error) { return &processGroup{}, nil }

func (g *processGroup) start(cmd *exec.Cmd) error {
	g.cmd = cmd
	return cmd.Start()
}

func (g *processGroup) startSession(cmd *exec.Cmd) error { return g.start(cmd) }

func (*processGroup) sweep() bool { return false }

// signal kills the processes, except for an interrupt, which the console has sent to them too.
func (g *processGroup) signal(sig os.Signal) {
	if sig != os.Interrupt && g.cmd != nil {
		// An error means that the command has ended.
		_ = exec.Command("taskkill", "/T", "/F", "/PID", strconv.Itoa(g.cmd.Process.Pid)).Run()
		_ = g.cmd.Process.Kill()
		g.cmd = nil // its id may be reused
	}
}

func (*processGroup) allow(time.Duration) {}
func (*processGroup) close()              {}
func (*processGroup) passInterrupt(bool)  {}

// RunHelper returns nil, because Windows has no guard and no starter.
func RunHelper() error { return nil }
