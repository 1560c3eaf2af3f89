//go:build linux

package soak

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/settkv/sett/test/faultdisk"
	"github.com/settkv/sett/test/procs"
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

const defaultChecker = "bin/robustness"

// options are the arguments of a run.
type options struct {
	seed        uint64
	duration    time.Duration
	serveWithin time.Duration
	binary      string
	checker     string
	keysOnly    bool
	faults      []kind
	modes       []mode
	nodeFlags   []string
}

// parseOptions parses a command line. It prints errors and the help itself.
func parseOptions(args []string) (options, error) {
	o := options{faults: allKinds, modes: allModes}
	flags := flag.NewFlagSet("soak [flags] [-- more flags of sett serve]", flag.ContinueOnError)
	flags.Uint64Var(&o.seed, "seed", 0, "decides the faults and their order (default: a random one)")
	flags.DurationVar(&o.duration, "duration", 3*time.Minute, "time after which no new round begins")
	flags.DurationVar(&o.serveWithin, "serve-within", 10*time.Second, "time in which a healthy majority must serve")
	flags.StringVar(&o.binary, "binary", "bin/sett-soak", "the sett binary to test")
	flags.StringVar(&o.checker, "checker", defaultChecker, "the program that checks etcd's model")
	flags.BoolVar(&o.keysOnly, "keys-only", false, "leave out leases, locks, batches, backups and etcd's API, for a binary that lacks them")
	listFlag(flags, "faults", "kinds of fault", &o.faults)
	listFlag(flags, "modes", "kinds of cluster", &o.modes)
	err := flags.Parse(args)
	o.nodeFlags = flags.Args()
	if o.seed == 0 {
		o.seed = 1 + rand.Uint64N(1e9)
	}
	return o, err
}

// arguments returns the command line that gives these options.
func (o options) arguments() []string {
	args := []string{"-seed", fmt.Sprint(o.seed), "-duration", o.duration.String(), "-serve-within", o.serveWithin.String(), "-binary", o.binary}
	if !slices.Equal(o.faults, allKinds) {
		args = append(args, "-faults", commas(o.faults))
	}
	if !slices.Equal(o.modes, allModes) {
		args = append(args, "-modes", commas(o.modes))
	}
	if o.checker != defaultChecker {
		args = append(args, "-checker", o.checker)
	}
	if o.keysOnly {
		args = append(args, "-keys-only")
	}
	if len(o.nodeFlags) > 0 {
		args = append(append(args, "--"), o.nodeFlags...)
	}
	return args
}

// listFlag defines a flag that chooses some of the values in list by their names.
func listFlag[T fmt.Stringer](flags *flag.FlagSet, name, what string, list *[]T) {
	all := *list
	flags.Func(name, what+", separated by commas (default "+commas(all)+")", func(text string) error {
		*list = nil
		for chosen := range strings.SplitSeq(text, ",") {
			i := slices.IndexFunc(all, func(v T) bool { return v.String() == chosen })
			if i < 0 {
				return fmt.Errorf("unknown name %q: choose from %s", chosen, commas(all))
			}
			*list = append(*list, all[i])
		}
		return nil
	})
}

func commas[T fmt.Stringer](list []T) string {
	var all []string
	for _, v := range list {
		all = append(all, v.String())
	}
	return strings.Join(all, ",")
}
