package supervise

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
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
	Environ        []string // Run replaces the variables SETT_LOCK_* by those of the claim
	Stdin          io.Reader
	Stdout, Stderr io.Writer
	// Grace is the time between SIGTERM and SIGKILL. The margin of the session must be two graces.
	Grace time.Duration

	passInterrupt func() // nil unless SIGINT has ended the command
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
	claim, held := g.Claim(), g.Context()
	cmd := exec.Command(c.Args[0], c.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = c.Stdin, c.Stdout, c.Stderr, c.Grace
	outer := func(v string) bool { return strings.HasPrefix(v, "SETT_LOCK_") }
	cmd.Env = append(slices.DeleteFunc(slices.Clone(c.Environ), outer),
		"SETT_LOCK_KEY="+claim.Key, fmt.Sprintf("SETT_LOCK_FENCE=%d", claim.Fence), "SETT_LOCK_LEASE="+claim.Lease.String())
	group, err := newGroup(c.Environ)
	if err != nil {
		return nil, err
	}
	defer group.close()
	allow := func() { group.allow(time.Until(s.Deadline()) - c.Grace/2) }
	allow()
	switch {
	case ctx.Err() != nil:
		return nil, ErrInterrupted
	case s.Err() != nil:
		return nil, ErrLost
	}
	if err := group.start(cmd); err != nil {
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
		case sig := <-signals:
			interrupted = interrupted || sig == os.Interrupt || sig == syscall.SIGTERM
			group.signal(sig)
		case <-held.Done():
			group.signal(syscall.SIGTERM)
			select {
			case <-exited:
			case <-time.After(c.Grace):
			}
			group.signal(os.Kill)
			<-exited
			return nil, ErrLost
		case <-exited:
			if s.Err() != nil || held.Err() != nil {
				group.signal(os.Kill)
				return nil, ErrLost
			}
			if interrupted || !cmd.ProcessState.Exited() { // its children must not go on without the claim
				group.signal(os.Kill)
			}
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signal() == syscall.SIGINT {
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
