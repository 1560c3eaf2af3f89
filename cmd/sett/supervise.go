package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/settkv/sett/client"
)

// exitCannotStart is the exit code of shells for a command that is not found.
const exitCannotStart = 127

// statusError passes on the exit code of a command that has reported its failure itself.
type statusError struct{ code int }

func (s *statusError) Error() string { return fmt.Sprintf("exit status %d", s.code) }

func (h *holder) cannotStart(err error) error {
	return &codedError{exitCannotStart, fmt.Errorf("start the command: %w", err)}
}

// supervise runs the command until it ends or the claim is lost. Of ctx it only checks that no signal has arrived yet.
//
// Invariant (the holder knows first): the session ends two graces before its lease can expire. SIGKILL follows one grace later.
func (h *holder) supervise(ctx context.Context, s *client.Session, g granted) error {
	signals := make(chan os.Signal, 8)
	for _, sig := range forwardedSignals {
		if !signal.Ignored(sig) { // as under nohup
			signal.Notify(signals, sig)
		}
	}
	defer signal.Stop(signals)
	claim, held := g.Claim(), g.Context()
	cmd := exec.Command(h.command[0], h.command[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = h.app.in, h.app.out, h.app.err, h.grace
	outer := func(v string) bool { return strings.HasPrefix(v, "SETT_LOCK_") }
	cmd.Env = append(slices.DeleteFunc(slices.Clone(h.app.environ), outer),
		"SETT_LOCK_KEY="+claim.Key, fmt.Sprintf("SETT_LOCK_FENCE=%d", claim.Fence), "SETT_LOCK_LEASE="+claim.Lease.String())
	group, err := newGroup(h.app.environ)
	if err != nil {
		return h.cannotStart(err)
	}
	defer group.close()
	allow := func() { group.allow(time.Until(s.Deadline()) - h.grace/2) }
	allow()
	switch {
	case ctx.Err() != nil:
		return errors.New("interrupted before the command started")
	case s.Err() != nil:
		return h.lost(g)
	}
	if err := group.start(cmd); err != nil {
		return h.cannotStart(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait() // ProcessState has the result
	}()
	tick := time.NewTicker(h.grace / 2)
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
			case <-time.After(h.grace):
			}
			group.signal(os.Kill)
			<-exited
			return h.lost(g)
		case <-exited:
			if s.Err() != nil || held.Err() != nil {
				group.signal(os.Kill)
				return h.lost(g)
			}
			if interrupted || !cmd.ProcessState.Exited() { // its children must not go on without the claim
				group.signal(os.Kill)
			}
			if status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && status.Signal() == syscall.SIGINT {
				h.atExit = func() { group.passInterrupt(interrupted) }
			}
			return statusOf(cmd.ProcessState)
		}
	}
}

// statusOf returns the end of a process as a shell reports it.
func statusOf(p *os.ProcessState) error {
	if status, ok := p.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return &statusError{128 + int(status.Signal())}
	}
	if p.Success() {
		return nil
	}
	return &statusError{p.ExitCode()}
}
