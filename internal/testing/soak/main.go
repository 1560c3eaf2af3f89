//go:build linux

package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/internal/testing/faultdisk"
	"github.com/settkv/sett/internal/testing/procs"
)

// The program starts itself in these roles. The role is the name of the process, its argument 0.
const (
	roleDisk     = "soak-disk"
	rolePlain    = "soak-plain"
	roleIsolated = "soak-isolated"
)

// Main runs the program with its command line, including argument 0, and returns the exit code: 0 if the run has passed, 1 if
// it has failed or was interrupted, and 2 for wrong arguments.
func Main(args []string) int {
	// A closed standard output must not end a process before it has cleaned up. The signal doesn't end the run either, because a
	// write to the connection of a killed node raises it too.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	var err error
	switch args[0] {
	case roleDisk:
		err = faultdisk.Serve()
	case rolePlain, roleIsolated:
		err = work(args[0], args[1], args[2:])
	default:
		o, bad := parseOptions(args[1:])
		if errors.Is(bad, flag.ErrHelp) {
			return 0
		} else if bad != nil {
			return 2
		}
		err = oversee(o)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		return 1
	}
	return 0
}

// self returns a command that starts this program in a role.
func self(role string, args ...string) *exec.Cmd {
	return &exec.Cmd{Path: "/proc/self/exe", Args: append([]string{role}, args...)}
}

// oversee does the run in a child process, and cleans up after it even if it crashes.
func oversee(o options) error {
	if _, err := exec.LookPath(o.binary); err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer cancel()
	dir, err := os.MkdirTemp("", "sett-soak-")
	if err != nil {
		return err
	}
	args := append([]string{dir}, o.arguments()...)
	child, leash, err := startWorker(roleIsolated, args)
	if err != nil {
		child, leash, err = startWorker(rolePlain, args)
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(dir))
	}
	defer context.AfterFunc(ctx, func() { _ = leash.Close() })() // Wait may have closed it
	failure := child.Wait()
	if err := cleanUp(dir); err != nil {
		return err
	}
	switch {
	case failure == nil:
		fmt.Println("passed with seed", o.seed)
		return os.RemoveAll(dir)
	case ctx.Err() != nil:
		return fmt.Errorf("interrupted; the logs are in %s", dir)
	}
	return fmt.Errorf("FAILED; the logs are in %s. This repeats the run:\n  make soak SOAK='%s'", dir, strings.Join(o.arguments(), " "))
}

// startWorker starts the process that does the run. That process ends the run when leash is closed, or when this process dies.
func startWorker(role string, args []string) (child *exec.Cmd, leash io.Closer, err error) {
	child = self(role, args...)
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	// Ctrl-C must not reach the nodes and the disks.
	child.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if role == roleIsolated {
		child.SysProcAttr.Cloneflags, child.SysProcAttr.Unshareflags = unix.CLONE_NEWPID|unix.CLONE_NEWNET, unix.CLONE_NEWNS
	}
	if leash, err = child.StdinPipe(); err != nil {
		return nil, nil, err
	}
	return child, leash, child.Start()
}

// work is the main function of the process that does the run.
func work(role, dir string, args []string) error {
	o, err := parseOptions(args)
	if err != nil {
		return err
	}
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // any end of the input ends the run
		cancel()
	}()
	if role == roleIsolated {
		if err := raiseLoopback(); err != nil {
			return fmt.Errorf("bring up the loopback interface: %w", err)
		}
	}
	return errors.Join(play(ctx, o, dir, role == roleIsolated), cleanUp(dir))
}

// cleanUp removes what the namespaces of a run don't take with them, except for the logs. Both the overseer and the worker call
// it, because either may be killed.
func cleanUp(dir string) error {
	return errors.Join(procs.CgroupOf(dir).Remove(), os.RemoveAll(filepath.Join(dir, workDir)))
}

// raiseLoopback brings up the loopback interface, which is down in a new network namespace.
func raiseLoopback() error {
	socket, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	request, err := unix.NewIfreq("lo")
	if err == nil {
		request.SetUint16(unix.IFF_UP | unix.IFF_LOOPBACK)
		err = unix.IoctlIfreq(socket, unix.SIOCSIFFLAGS, request)
	}
	return errors.Join(err, unix.Close(socket))
}
