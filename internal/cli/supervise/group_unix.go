//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// processGroup is the process group of a command under a lock. The command leads it, so that programs such as timeout, which make
// themselves a leader, stay in it. A guard joins it, and kills it if this process dies or stops.
type processGroup struct {
	id     int
	guard  *exec.Cmd
	orders *os.File
	// reports has a byte for each signal that has stopped the group.
	reports io.Reader
	resumer sync.WaitGroup

	terminal     *os.File // nil if this process has none
	tookTerminal bool
	// unstopped takes the signals that would stop this process, and with it the renewals.
	unstopped chan os.Signal
}

func newGroup(environ []string) (*processGroup, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	in, orders, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer in.Close()
	g := &processGroup{orders: orders, unstopped: make(chan os.Signal, 1)}
	g.guard = &exec.Cmd{Path: self, Args: []string{guardName}, Env: environ, Stdin: in, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	if g.reports, err = g.guard.StdoutPipe(); err == nil {
		err = g.guard.Start()
	}
	if err != nil {
		return nil, errors.Join(err, orders.Close())
	}
	if _, err := g.reports.Read(make([]byte, 1)); err != nil {
		g.close()
		return nil, fmt.Errorf("the guard process has failed: %w", err)
	}
	if tty, err := os.Open("/dev/tty"); err == nil {
		g.terminal = tty
		signal.Notify(g.unstopped, syscall.SIGTSTP, syscall.SIGTTIN)
	}
	return g, nil
}

// start starts cmd through a starter. cmd gets the terminal at once only outside of a pipeline, whose other commands may need it.
func (g *processGroup) start(cmd *exec.Cmd) error {
	orders, err := syscall.Dup(int(g.orders.Fd())) // ExtraFiles would replace a descriptor 3 that the command is to inherit
	if err != nil {
		return err
	}
	defer os.NewFile(uintptr(orders), "orders").Close()
	cmd.Path, cmd.Args = g.guard.Path, append([]string{starterName, strconv.Itoa(orders), cmd.Path}, cmd.Args...)
	in, _ := cmd.Stdin.(*os.File)
	out, _ := cmd.Stdout.(*os.File)
	g.tookTerminal = inForeground(in) && inForeground(out)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: g.tookTerminal, Ctty: int(in.Fd())}
	if err := cmd.Start(); err != nil {
		return err
	}
	g.id = cmd.Process.Pid
	g.resumer.Go(g.resume)
	return nil
}

// inForeground reports whether f, which may be nil, is the terminal of this process, and this process may read it.
func inForeground(f *os.File) bool {
	group, err := unix.IoctlGetInt(int(f.Fd()), unix.TIOCGPGRP)
	return err == nil && group == syscall.Getpgrp()
}

// resume continues the group after each stop, because it would keep the lock for ever. A group that was stopped for using the
// terminal gets it, or tries again until this process is in the foreground.
func (g *processGroup) resume() {
	for sig := make([]byte, 1); ; {
		if _, err := g.reports.Read(sig); err != nil {
			return
		}
		if syscall.Signal(sig[0]) != syscall.SIGTSTP && inForeground(g.terminal) {
			g.tookTerminal = true
			g.giveTerminal(g.id)
		}
		g.signal(syscall.SIGCONT)
	}
}

func (g *processGroup) giveTerminal(group int) {
	_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, group) // the terminal may be gone
}

// allow lets the group live for d from now.
func (g *processGroup) allow(d time.Duration) {
	_, _ = fmt.Fprintln(g.orders, orderAllow, int64(d)) // it fails only if the guard is dead
}

// signal signals the group, which must have been started.
func (g *processGroup) signal(sig os.Signal) {
	if s, ok := sig.(syscall.Signal); ok {
		_ = syscall.Kill(-g.id, s)               // it fails only if the group is empty
		_ = syscall.Kill(-g.id, syscall.SIGCONT) // a stopped process handles no signal
	}
}

// close ends the guard alone, and takes the terminal back.
func (g *processGroup) close() {
	_ = g.guard.Process.Kill() // it may be dead already
	g.resumer.Wait()
	_ = g.guard.Wait() // it reports the kill
	if g.tookTerminal {
		signal.Ignore(syscall.SIGTTOU)
		g.giveTerminal(syscall.Getpgrp())
	}
	signal.Stop(g.unstopped)
	_, _ = g.orders.Close(), g.terminal.Close() // nothing is buffered
}

// passInterrupt follows close if SIGINT has ended the command. At a terminal it ends this process in the same way, because only
// then does a shell end its script or loop too. If this process got no signal, its group has missed the Ctrl-C, and gets it now.
func (g *processGroup) passInterrupt(received bool) {
	target := os.Getpid()
	switch {
	case g.terminal == nil, !received && !g.tookTerminal:
		return
	case !received:
		target = 0
	}
	signal.Reset(os.Interrupt)
	_ = syscall.Kill(target, syscall.SIGINT) // else the exit code tells
	<-time.After(time.Second)                // another thread may handle the signal
}
