package daemon

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"time"

	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

const (
	// leaderPatience is how long a start under systemd waits for a leader. It is longer than several elections.
	leaderPatience = 10 * time.Second
	// A node looks at its checks at these intervals, before and after it has told systemd that it has started.
	startingPoll = 50 * time.Millisecond
	startedPoll  = 2 * time.Second
)

// systemd sends the messages of sd_notify(3) to the service manager. It does nothing if socket is empty.
type systemd struct {
	socket string
	log    *slog.Logger
}

func (p Process) systemd(log *slog.Logger) systemd { return systemd{p.NotifySocket, log} }

// NotifyReady tells systemd that the node serves.
func (p Process) NotifyReady(log *slog.Logger) { p.systemd(log).notify("READY=1") }

// notify sends one message. It logs an error, because the node works without its service manager.
func (s systemd) notify(message string) {
	if s.socket == "" {
		return
	}
	c, err := net.Dial("unixgram", s.socket)
	if err == nil {
		_ = c.SetDeadline(time.Now().Add(5 * time.Second)) // a write blocks while the manager's queue is full
		_, err = io.WriteString(c, message)
		err = errors.Join(err, c.Close())
	}
	if err != nil {
		s.log.Warn("could not notify systemd", "message", message, "error", err)
	}
}

// follow reports a node's state until ctx ends, and then that the node stops. checks returns the node's readiness checks.
//
// The start is complete when the node has caught up with its cluster, so that a restart of one node after the other keeps the
// quorum. It is also complete once the node has had no leader for patience. Such a node waits for other machines, and an
// operator may start those only after this start has returned.
func (s systemd) follow(ctx context.Context, checks func() []kv.Check, patience time.Duration) {
	if s.socket == "" {
		return
	}
	defer s.notify("STOPPING=1\nSTATUS=stopping")
	poll, sent, hadLeader := startingPoll, "", time.Now()
	for {
		all := checks()
		failed := slices.DeleteFunc(slices.Clone(all), func(c kv.Check) bool { return c.OK })
		fails := func(name string) bool {
			return slices.ContainsFunc(failed, func(c kv.Check) bool { return c.Name == name })
		}
		if !fails("leader") {
			hadLeader = time.Now()
		}
		message := "STATUS=ready"
		if len(failed) > 0 {
			message = "STATUS=not ready: " + cli.OneLine(failed[0].Detail)
		} else if i := slices.IndexFunc(all, func(c kv.Check) bool { return c.Finding == health.DiskFull }); i >= 0 {
			message += ", but " + cli.OneLine(all[i].Detail)
		}
		started := !fails("caught-up") && !fails("vote")
		if poll == startingPoll && (started || fails("leader") && time.Since(hadLeader) >= patience) {
			poll = startedPoll
			s.notify("READY=1\n" + message)
		} else if message != sent {
			s.notify(message)
		}
		sent = message
		if !wait.For(ctx, poll) {
			return
		}
	}
}
