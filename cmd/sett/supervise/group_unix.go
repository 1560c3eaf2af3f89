//go:build unix

package supervise

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/exec"
	"os/signal"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

var forwardedSignals = []os.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// processGroup is the process group of a command under a lock. The command leads it, so that programs such as timeout, which make
// themselves a leader, stay in it. A guard joins it, and kills it if this process dies or stops.
// The command of a job has a session instead, which the guard kills from outside: see startSession.
type processGroup struct {
	id     int
	guard  *exec.Cmd
	orders *os.File
	// reports has a byte for each signal that has stopped the group, and a 0 for each sweep.
	reports io.Reader
	resumer sync.WaitGroup
	// session is the id of the session of a job, or 0.
	session int
	starts  int64 // of sessions

	terminal     *os.File // nil if this process has none
	tookTerminal atomic.Bool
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
	g.tookTerminal.Store(inForeground(in) && inForeground(out))
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Foreground: g.tookTerminal.Load(), Ctty: int(in.Fd())}
	dieWithParent(cmd.SysProcAttr)
	cmd.Env = append(cmd.Env, groupMark(g.guard.Process.Pid, os.Getpid()))
	if err := cmd.Start(); err != nil {
		return err
	}
	g.id = cmd.Process.Pid
	g.resumer.Go(g.resume)
	return nil
}

// groupMark returns the variable of all processes of a command under a lock. A step such as "timeout 1h dump" leaves
// the group, and keeps the variable. Its name differs for each guard, so that nested locks don't replace it.
// It does not begin with SETT_, because a node rejects such a variable unless it is a setting.
func groupMark(guard, supervisor int) string {
	return fmt.Sprintf("_SETT_GUARD_%d=%d", guard, supervisor)
}

// startSession starts the command of a job in a new session, which has no terminal. A process that makes a group of
// its own, as timeout does, stays in the session. There is no starter, and the guard can serve the next job too,
// because the start of a helper takes far longer than that of a small command.
//
// This process may die or stop before it has told the guard the session. The guard then finds it by a variable.
func (g *processGroup) startSession(cmd *exec.Cmd) error {
	g.starts++
	_, _ = fmt.Fprintln(g.orders, orderExpect, g.starts) // a dead guard is noticed below
	cmd.Env = append(cmd.Env, startMark(g.guard.Process.Pid, g.starts))
	cmd.SysProcAttr = sessionAttributes()
	if err := cmd.Start(); err != nil {
		return err
	}
	g.session = cmd.Process.Pid
	if _, err := fmt.Fprintln(g.orders, orderSession, g.session); err != nil { // the guard is dead
		g.signal(os.Kill)
	}
	return nil
}

// startMark returns the variable of the command with that number among those of a guard.
func startMark(guard int, start int64) string {
	return fmt.Sprintf("SETT_JOB_GUARD=%d.%d", guard, start)
}

// sweep kills the processes that the command of a job has left, and reports whether the guard can serve another job.
func (g *processGroup) sweep() bool {
	g.signal(os.Kill)
	g.session = 0
	if os.Getpid() == 1 {
		reapOrphans()
	}
	_, _ = fmt.Fprintln(g.orders, orderRest, 0) // it fails only if the guard is dead
	for report := make([]byte, 1); ; {
		if _, err := g.reports.Read(report); err != nil || report[0] == 0 {
			return err == nil
		}
	}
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
			g.tookTerminal.Store(true)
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

// signal signals the group or the session, if it has been started. SIGKILL also reaches the groups that have split off.
// Other signals don't, because a nested supervisor passes them on.
func (g *processGroup) signal(sig os.Signal) {
	if s, ok := sig.(syscall.Signal); ok {
		signalSession(g.session, s)
		signalGroup(g.id, s)
	}
	if sig == os.Kill && g.id != 0 {
		killMarkedGroups(groupMark(g.guard.Process.Pid, os.Getpid()))
	}
}

// signalGroup signals the process group with this id, unless that is 0.
func signalGroup(id int, s syscall.Signal) {
	if id != 0 {
		_ = syscall.Kill(-id, s)               // it fails only if the group is empty
		_ = syscall.Kill(-id, syscall.SIGCONT) // a stopped process handles no signal
	}
}

// close ends the guard alone, and takes the terminal back.
func (g *processGroup) close() {
	_ = g.guard.Process.Kill() // it may be dead already
	g.resumer.Wait()
	_ = g.guard.Wait() // it reports the kill
	if g.tookTerminal.Load() {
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
	case g.terminal == nil, !received && !g.tookTerminal.Load():
		return
	case !received:
		target = 0
	}
	signal.Reset(os.Interrupt)
	_ = syscall.Kill(target, syscall.SIGINT) // else the exit code tells
	<-time.After(time.Second)                // another thread may handle the signal
}

// The names under which this program runs as a helper of a processGroup.
const (
	guardName   = "sett-lock-guard"
	starterName = "sett-lock-starter"
)

// A guard reads lines with one of these orders and a number.
const (
	orderJoin    = "join"    // the process group with that id
	orderAllow   = "allow"   // the group to live for so many nanoseconds
	orderExpect  = "expect"  // the session whose startMark has that number
	orderSession = "session" // with that id is killed too
	orderRest    = "rest"    // without a session and a time limit, and confirm that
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

// runGuard kills its process group and the session of a job when the allowed time has passed, or at the end of its
// orders. It writes a byte when it is ready, and then the number of each signal with which the terminal has stopped
// the group.
func runGuard() {
	signal.Ignore(append(forwardedSignals, syscall.SIGPIPE)...)
	rename("lock-guard") // killall sett must not end the guard too
	mark := groupMark(os.Getpid(), os.Getppid())
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTSTP, syscall.SIGTTIN, syscall.SIGTTOU)
	go func() {
		for sig := range stops {
			<-time.After(resumeDelay)
			fmt.Printf("%c", sig)
		}
	}()
	var expected, session atomic.Int64
	kill := sync.OnceFunc(func() { // a second call would end the guard before the first one has killed all
		if start := expected.Load(); start != 0 {
			killMarked(startMark(os.Getpid(), start))
		}
		signalSession(int(session.Load()), syscall.SIGKILL)
		if group := syscall.Getpgrp(); group != os.Getpid() && syscall.Setpgid(0, 0) == nil {
			signalGroup(group, syscall.SIGKILL) // first, or a script would go on with its next step
			killMarkedGroups(mark)
		}
		_ = syscall.Kill(0, syscall.SIGKILL)
	})
	timer := time.AfterFunc(time.Hour, kill)
	allow := func(d time.Duration) {
		if !timer.Reset(d) { // it has fired, so the guard must accept no further job
			kill()
		}
	}
	fmt.Println()
	for {
		var order string
		var n int64
		switch _, err := fmt.Scanln(&order, &n); {
		case err != nil:
			kill()
		case order == orderAllow:
			allow(time.Duration(n))
		case order == orderExpect:
			expected.Store(n)
		case order == orderSession:
			session.Store(n)
			expected.Store(0)
		case order == orderRest:
			session.Store(0)
			expected.Store(0)
			allow(math.MaxInt64)
			fmt.Print("\x00")
		default:
			_ = syscall.Setpgid(0, int(n))       // it fails only if the command has ended
			_ = syscall.Kill(0, syscall.SIGCONT) // the guard has missed an earlier stop
		}
	}
}
