package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// The errors of [Command.Run].
var (
	ErrInterrupted = errors.New("interrupted before the command started")
	ErrLost        = errors.New("the claim was lost")
)

// Grant is a lock or a leadership. Its context ends when the claim is lost.
type Grant interface {
	Claim() kv.Claim
	Context() context.Context
}

// Command is a program that may run only while a claim is held.
type Command struct {
	Args           []string // the program and its arguments
	Environ        []string // the variables SETT_LOCK_* or SETT_JOB_* are replaced by those of the claim
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Grace is the time between SIGTERM and SIGKILL. The margin of the session or the worker must be two graces.
	Grace time.Duration

	passInterrupt func() // nil unless SIGINT has ended the command

	mu   sync.Mutex
	idle []*processGroup // their guards wait for the next job
}

// claim is the right to run a command, and the way to start it.
type claim struct {
	held     context.Context  // ends when the claim is lost
	deadline func() time.Time // before which the claim does not expire
	signals  <-chan os.Signal // for the command; nil for a job
	start    func(*exec.Cmd) error
}

// Run runs the command until it ends, and returns its state. If the claim is lost first, Run kills the command and
// returns [ErrLost]. If ctx has ended before the start, Run returns [ErrInterrupted]; after the start it ignores ctx.
// Any other error means that the command could not be started.
func (c *Command) Run(ctx context.Context, s *client.Session, g Grant) (*os.ProcessState, error) {
	signals := make(chan os.Signal, 8)
	for _, sig := range forwardedSignals {
		if !signal.Ignored(sig) { // as under nohup
			signal.Notify(signals, sig)
		}
	}
	defer signal.Stop(signals)
	lock := g.Claim()
	cmd := c.prepare("SETT_LOCK_", "KEY="+lock.Key, fmt.Sprint("FENCE=", lock.Fence), "LEASE="+lock.Lease.String())
	group, err := newGroup(c.Environ)
	if err != nil {
		return nil, err
	}
	defer group.close()
	runtime.LockOSThread() // Linux kills the command when the thread that has started it ends
	defer runtime.UnlockOSThread()
	cl := claim{held: g.Context(), deadline: s.Deadline, signals: signals, start: group.start}
	state, err := c.run(ctx, cmd, group, cl)
	if errors.Is(err, ErrLost) {
		_ = s.Err() // after a pause of this process, it gives the grant's context its cause
	}
	return state, err
}

// prepare returns the command with variables, which get the prefix. Those of an outer supervisor are removed, and so
// are those with a NUL byte, which no environment can hold.
func (c *Command) prepare(prefix string, variables ...string) *exec.Cmd {
	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Stdout, cmd.Stderr = c.Stdout, c.Stderr
	cmd.Stdin, cmd.WaitDelay = c.Stdin, c.Grace
	cmd.Env = slices.DeleteFunc(slices.Clone(c.Environ), func(v string) bool { return strings.HasPrefix(v, prefix) })
	for _, v := range variables {
		if !strings.Contains(v, "\x00") {
			cmd.Env = append(cmd.Env, prefix+v)
		}
	}
	return cmd
}

// run is Run for any kind of claim.
func (c *Command) run(ctx context.Context, cmd *exec.Cmd, group *processGroup, cl claim) (*os.ProcessState, error) {
	allow := func() { group.allow(time.Until(cl.deadline()) - c.Grace/2) }
	// After a pause of this process, the timer that ends held may not have fired yet.
	lost := func() bool { return cl.held.Err() != nil || time.Until(cl.deadline()) <= 2*c.Grace }
	allow()
	switch {
	case ctx.Err() != nil:
		return nil, ErrInterrupted
	case lost():
		return nil, ErrLost
	}
	if err := cl.start(cmd); err != nil {
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // ProcessState has the result
	}()
	tick := time.NewTicker(c.Grace / 2)
	defer tick.Stop()
	for interrupted := false; ; {
		select {
		case <-tick.C:
			allow()
		case sig := <-cl.signals:
			interrupted = interrupted || sig == os.Interrupt || sig == syscall.SIGTERM
			group.signal(sig)
		case <-cl.held.Done():
			group.signal(syscall.SIGTERM)
			select {
			case <-exited:
			case <-time.After(c.Grace):
			}
			group.signal(os.Kill)
			<-exited
			return nil, ErrLost
		case <-exited:
			if lost() {
				group.signal(os.Kill)
				return nil, ErrLost
			}
			if interrupted || !cmd.ProcessState.Exited() { // its children must not go on without the claim
				group.signal(os.Kill)
			}
			status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
			if ok && status.Signal() == syscall.SIGINT && cl.signals != nil {
				c.passInterrupt = func() { group.passInterrupt(interrupted) }
			}
			return cmd.ProcessState, nil
		}
	}
}

// PassInterrupt ends this process with SIGINT if that signal has ended the command at a terminal, so that a shell ends
// its script too. Otherwise it does nothing. Call it after Run, when the claim is released.
func (c *Command) PassInterrupt() {
	if c.passInterrupt != nil {
		c.passInterrupt()
	}
}
