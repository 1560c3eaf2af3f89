package cluster

import (
	"slices"
	"testing"
)

// A call that finds no idle connection fails at the firewall by itself. So a round counts only if calls pass on both
// sides of the ping, and one round is not enough.
func TestPingFailsWhileOnlyOpenConnectionsWork(t *testing.T) {
	t.Parallel()
	r, from, followers := formLed(t, 2)
	to, request := followers[0], ping{}
	calls := func() bool { return from.call(t.Context(), to.at(), pathPing, request, &empty{}) == nil }
	for range 10 {
		eventually(t, "calls pass the firewall on an open connection", func() bool {
			r.net.Heal()
			if err := from.ping(t.Context(), to.at(), request); err != nil {
				t.Fatalf("a ping without a firewall: %v", err)
			}
			r.net.RejectNew(from.cfg.Name, to.cfg.Name)
			if !calls() {
				return false
			}
			if from.ping(t.Context(), to.at(), request) == nil {
				t.Fatal("a ping has passed, although no new connection opens")
			}
			return calls()
		})
	}
}

func TestLinkTestTellsATimeoutFromARejection(t *testing.T) {
	t.Parallel()
	r, asker, followers := formLed(t, 3, func(c *Config) { c.Timing.Report = ReportTimeout })
	from, to := followers[0], followers[1]
	await := func(what string, timeouts int) {
		eventually(t, what, func() bool {
			found, err := asker.unreachedBy(t.Context(), from.cfg.ServerID, to.cfg.ServerID)
			return err == nil && slices.Equal(found.Unreached, []string{to.cfg.ServerID}) && len(found.TimedOut) == timeouts
		})
	}
	r.net.RejectNew(from.cfg.Name, to.cfg.Name)
	await("a rejected connection is no timeout", 0)
	r.net.Heal()
	r.net.DropBig(from.cfg.Name, to.cfg.Name, pingBytes/4)
	await("a call without a response is a timeout", 1)
}
