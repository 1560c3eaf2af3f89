//go:build unix

package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// guardName is the name under which this program runs as the guard of a group.
const guardName = "sett-lock-guard"

// processGroup is the process group of a command under a lock. Its first member is a guard, which kills the group if this process dies
// or stops. The group's id can't be reused before close has waited for the guard.
type processGroup struct {
	guard    *exec.Cmd
	orders   io.WriteCloser
	terminal *os.File // not nil if the group has taken over the terminal
}

func newGroup(environ []string) (*processGroup, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	g := &processGroup{guard: &exec.Cmd{Path: self, Args: []string{guardName}, Env: environ, SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}}
	ready, outErr := g.guard.StdoutPipe()
	g.orders, err = g.guard.StdinPipe()
	if err := cmp.Or(err, outErr); err != nil {
		return nil, err
	}
	if err := g.guard.Start(); err != nil {
		return nil, err
	}
	if _, err := ready.Read(make([]byte, 1)); err != nil {
		g.close()
		return nil, fmt.Errorf("the guard process has failed: %w", err)
	}
	return g, nil
}

// start starts cmd in the group. The group gets the terminal if this process has it, so that cmd can read from it.
func (g *processGroup) start(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pgid: g.guard.Process.Pid}
	if in, ok := cmd.Stdin.(*os.File); ok {
		if front, err := unix.IoctlGetInt(int(in.Fd()), unix.TIOCGPGRP); err == nil && front == syscall.Getpgrp() {
			g.terminal, cmd.SysProcAttr.Foreground, cmd.SysProcAttr.Ctty = in, true, int(in.Fd())
		}
	}
	return cmd.Start()
}

// allow lets the group live for d from now.
func (g *processGroup) allow(d time.Duration) {
	_, _ = fmt.Fprintln(g.orders, int64(d)) // it fails only if the guard is dead
}

func (g *processGroup) signal(sig os.Signal) {
	if s, ok := sig.(syscall.Signal); ok {
		_ = syscall.Kill(-g.guard.Process.Pid, s) // it fails only if the group is empty
	}
}

// close ends the guard alone, and takes the terminal back.
func (g *processGroup) close() {
	if g.terminal != nil {
		signal.Ignore(syscall.SIGTTOU)
		_ = unix.IoctlSetPointerInt(int(g.terminal.Fd()), unix.TIOCSPGRP, syscall.Getpgrp()) // the terminal may be gone
	}
	_ = g.guard.Process.Kill() // it may be dead already
	_ = g.guard.Wait()         // it reports the kill
}

// guardIfAsked returns at once unless this process is a guard. A guard reads durations from standard input. It kills its process
// group when the last one has passed, or at the end of the input.
func guardIfAsked() {
	if os.Args[0] != guardName || syscall.Getpgrp() != os.Getpid() {
		return
	}
	signal.Ignore(append(forwardedSignals, syscall.SIGTTIN, syscall.SIGTTOU, syscall.SIGPIPE)...)
	suspended := make(chan os.Signal, 1)
	signal.Notify(suspended, syscall.SIGTSTP)
	go func() {
		for range suspended { // after Ctrl-Z, the group would keep the terminal and the lock for ever
			_ = syscall.Kill(0, syscall.SIGCONT)
		}
	}()
	kill := func() { _ = syscall.Kill(0, syscall.SIGKILL) }
	timer := time.AfterFunc(time.Hour, kill)
	fmt.Println()
	for {
		var d time.Duration
		if _, err := fmt.Scanln(&d); err != nil {
			kill()
		}
		timer.Reset(d)
	}
}
