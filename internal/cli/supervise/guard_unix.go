//go:build unix

package supervise

import (
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"
)

// The names under which this program runs as a helper of a processGroup.
const (
	guardName   = "sett-lock-guard"
	starterName = "sett-lock-starter"
)

// A guard reads lines with one of these orders and a number.
const (
	orderJoin  = "join"  // the process group with that id
	orderAllow = "allow" // the group to live for so many nanoseconds
)

// resumeDelay is the time from a stop of the group to its report. Some programs handle the signal first, and then stop themselves.
const resumeDelay = 100 * time.Millisecond

// RunHelper returns nil at once unless this process is a guard or a starter. If it is one, RunHelper returns only if
// the command can't be started. A program that uses [Command] must call it first in main.
func RunHelper() error {
	switch {
	case os.Args[0] == guardName && syscall.Getpgrp() == os.Getpid():
		runGuard()
	case os.Args[0] == starterName && len(os.Args) > 3:
		return fmt.Errorf("%s: %w", os.Args[2], runStarter(os.Args[1], os.Args[2], os.Args[3:]))
	}
	return nil
}

// runStarter orders the guard into its group, and then becomes the command. So the command never runs without a guard.
func runStarter(orders, path string, args []string) error {
	fd, err := strconv.Atoi(orders)
	if err != nil {
		return err
	}
	syscall.CloseOnExec(fd)
	if _, err := syscall.Write(fd, fmt.Appendln(nil, orderJoin, os.Getpid())); err != nil {
		return fmt.Errorf("the guard process has ended: %w", err)
	}
	return syscall.Exec(path, args, os.Environ())
}

// runGuard kills its process group when the allowed time has passed, or at the end of its orders. It writes a byte when it is ready,
// and then the number of each signal with which the terminal has stopped the group.
func runGuard() {
	signal.Ignore(append(forwardedSignals, syscall.SIGPIPE)...)
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	go func() {
		for sig := range stops {
			<-time.After(resumeDelay)
			fmt.Printf("%c", sig)
		}
	}()
	kill := func() { _ = syscall.Kill(0, syscall.SIGKILL) }
	timer := time.AfterFunc(time.Hour, kill)
	fmt.Println()
	for {
		var order string
		var n int64
		switch _, err := fmt.Scanln(&order, &n); {
		case err != nil:
			kill()
		case order == orderAllow:
			timer.Reset(time.Duration(n))
		default:
			_ = syscall.Setpgid(0, int(n))       // it fails only if the command has ended
			_ = syscall.Kill(0, syscall.SIGCONT) // the guard has missed an earlier stop
		}
	}
}
