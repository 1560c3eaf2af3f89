package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/cmd/sett/supervise"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/wire"
)

const holdHelp = `COMMAND runs without a shell. It gets the signals that sett gets, and these variables:

  SETT_LOCK_KEY    the key of the claim
  SETT_LOCK_FENCE  a number that is higher than that of every earlier holder
  SETT_LOCK_LEASE  the id of the lease, for sett put --lease

If the claim is lost or its lease can't be renewed, the process group of COMMAND gets
SIGTERM, and SIGKILL after an eighth of --ttl (2s at most), before the lease can expire.
The group is also killed if sett itself is killed or stopped.

The exit code is that of COMMAND; or 4 if --wait has passed, 6 if the claim was lost,
127 if COMMAND can't be started.`

// holder has the flags and the state of sett lock and sett elect. sett queue work uses its name and its command.
type holder struct {
	*connection
	ttl        time.Duration
	wait, name string
	command    []string
}

// acquirer claims a lock or a leadership. With try it does not wait for other holders.
type acquirer func(ctx context.Context, s *client.Session, try bool) (supervise.Grant, error)

func (a *app) holderFlags(cmd *cobra.Command) *holder {
	h := &holder{connection: a.connectionFlags(cmd)}
	cmd.Flags().Var(parsed(&h.ttl, client.DefaultSessionTTL.String(), positive), "ttl",
		"time to live of the lease: how long others wait if this process dies")
	cmd.Flags().StringVar(&h.wait, "wait", "", "how long to wait in the queue; 0 only tries (default --timeout if that flag is given, else forever)")
	return h
}

// split takes the name and the command from args, and returns the arguments between them.
func (h *holder) split(args []string) ([]string, error) {
	if dash := h.cmd.ArgsLenAtDash(); dash >= 0 {
		args, h.command = args[:dash], args[dash:]
		if len(h.command) == 0 {
			return nil, usagef("there is no COMMAND after --")
		}
	}
	if len(args) == 0 || args[0] == "" {
		return nil, usagef("%s needs a NAME: sett %s", h.cmd.Name(), h.cmd.Use)
	}
	h.name = args[0]
	return args[1:], nil
}

// patience returns the time to wait in the queue, which is negative for no bound.
func (h *holder) patience() (time.Duration, error) {
	switch {
	case !h.cmd.Flags().Changed("wait") && h.cmd.Flags().Changed("timeout"):
		return positiveDuration("--timeout (or SETT_TIMEOUT)", h.timeout)
	case !h.cmd.Flags().Changed("wait"), input.Word(h.wait) == "forever", input.Word(h.wait) == "unlimited":
		return -1, nil
	case input.Off(h.wait): // no wait, or no bound?
		return 0, usagef("bad value %q for --wait: use 0 to only try, or forever", h.wait)
	}
	d, err := config.ParseDuration(h.wait)
	if err != nil {
		return 0, usagef("bad value %q for --wait: %w", h.wait, err)
	}
	return d, nil
}

// supervised returns the command for a claim with this time to live. It fails if the program does not exist.
func (h *holder) supervised(ttl time.Duration) (*supervise.Command, error) {
	if h.command != nil {
		if _, err := exec.LookPath(h.command[0]); err != nil {
			return nil, cannotStart(err)
		}
	}
	a := h.app
	return &supervise.Command{
		Args: h.command, Environ: a.environ, Stdin: a.in, Stdout: verbatim(a.out), Stderr: verbatim(a.err),
		Grace: min(ttl/8, 2*time.Second),
	}, nil
}

// hold acquires a claim, and keeps it while the command runs or until a signal arrives.
func (h *holder) hold(acquire acquirer) error {
	wait, err := h.patience()
	if err != nil {
		return err
	}
	cmd, err := h.supervised(h.ttl)
	if err != nil {
		return err
	}
	defer cmd.PassInterrupt() // after the release
	return h.stream(func(ctx context.Context, cl *client.Client) error {
		s, err := cl.NewSession(ctx, client.SessionOptions{TTL: h.ttl, Margin: 2 * cmd.Grace})
		if err != nil {
			return err
		}
		defer h.release(ctx, s)
		queued := ctx
		if wait > 0 {
			var cancel context.CancelFunc
			queued, cancel = context.WithTimeout(ctx, wait)
			defer cancel()
		}
		// The try lets a short wait get a free lock, and tells a held lock from a cluster that does not respond.
		g, err := acquire(ctx, s, wait >= 0)
		held := errors.Is(err, client.ErrLocked)
		if held && wait > 0 {
			g, err = acquire(queued, s, false)
		}
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("interrupted while waiting for %q", h.name)
		case held && err != nil && (wait == 0 || queued.Err() != nil):
			return &codedError{exitPrecondition, fmt.Errorf("%q is held by others, and was not free within %s; retry, or allow more time with --wait", h.name, kv.FormatDuration(wait))}
		case errors.Is(err, client.ErrSessionEnded):
			return &codedError{exitUnavailable, fmt.Errorf("gave up waiting for %q: %w", h.name, err)}
		case err != nil:
			return err
		case h.command != nil:
			return h.runCommand(ctx, cmd, s, g)
		}
		claim := g.Claim()
		if err := h.printResult(wire.NewFence(claim), claim.Fence, fmt.Sprintf("holding %q with fence %d", claim.Key, claim.Fence)); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-g.Context().Done():
			return h.lost(g)
		}
	})
}

// release revokes the lease, and with it the claim. It waits no longer than the lease would last.
func (h *holder) release(ctx context.Context, s *client.Session) {
	ended := s.Err() != nil
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), min(max(time.Until(s.Deadline()), time.Second), client.DefaultTimeout))
	defer cancel()
	if err := s.Close(ctx); err != nil && !ended {
		h.app.warnOf(fmt.Sprintf("%q stays claimed until its lease expires: %s", h.name, cli.Line(err)))
	}
}

func (h *holder) lost(g supervise.Grant) error {
	cause := context.Cause(g.Context())
	if errors.Is(cause, client.ErrNotHeld) {
		cause = errors.New("its key was deleted, or its lease was revoked")
	}
	return &codedError{exitOutcomeUnknown, fmt.Errorf("lost %q: %w", h.name, cause)}
}
