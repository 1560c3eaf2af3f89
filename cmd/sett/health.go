package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/sleep"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

func (a *app) healthCommand() *cobra.Command {
	var whole bool
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Check whether the first endpoint is ready, or the cluster has a quorum (exit code 0 or 1)",
		Long: `Ask the node at the first endpoint whether it is ready. The exit code is 0 if it is
and 1 if not, or if it does not respond; the reason is on standard error. The container
image uses this command as its health check.

With --cluster, ask all endpoints whether the cluster has a leader that a majority of the
voters follows. The exit code is 0 if it has, even if some members are down. It is 1 if it
has not, or if the endpoints belong to two clusters that both accept writes.`,
		Args: cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&whole, "cluster", false, "check that the cluster has a quorum, at any of the endpoints")
	probe := a.probeFlags(cmd)
	return a.clientCommand(cmd, func(ctx context.Context, conn *connection, cl *client.Client, _ []string) error {
		// Plain errors give exit code 1. Health probes expect only 0 and 1.
		if whole && probe.live {
			return usagef("--live checks one node, and --cluster the cluster: leave out one of them")
		}
		if whole {
			return conn.clusterHealth(ctx, cl)
		}
		return probe.run(ctx, conn, cl)
	})
}

const (
	// electionTime is how long health --cluster waits for a quorum, so that an election does not count as its loss.
	electionTime = 3 * time.Second
	// stepDownTime is the time after which no node reports readiness without a quorum.
	stepDownTime = 2 * time.Second
	healthPause  = 250 * time.Millisecond
)

// clusterHealth returns an error unless the cluster has a quorum. Without a valid token, and from older versions, it learns only
// whether a node is ready. That counts as a quorum once it has lasted for stepDownTime.
func (c *connection) clusterHealth(ctx context.Context, cl *client.Client) error {
	began := time.Now()
	for readySince := began; ; {
		asked := time.Now()
		s := c.surveyOnce(ctx, cl)
		if s.best != nil && s.best.Health != nil && s.best.Health.Quorum {
			return c.printHealth(s)
		}
		i := slices.IndexFunc(s.reports, func(r client.EndpointReport) bool { return r.Health == nil && r.NotReady == nil })
		if i >= 0 && asked.Sub(readySince) >= min(stepDownTime, c.limit/4) {
			node := s.reports[i].Node
			return c.printDone(kv.ClusterHealth{Quorum: true, Nodes: []kv.NodeReport{}}, "ready: %s has a leader", node)
		}
		if i < 0 {
			readySince = time.Now()
		}
		if (i >= 0 || time.Since(began) < min(electionTime, c.limit/3)) && sleep.For(ctx, healthPause) {
			continue
		}
		if s.best == nil {
			return fmt.Errorf("no quorum is confirmed: %s", advice.Line(s.failure()))
		}
		return fmt.Errorf("the cluster is not available, says %s: %s", s.best.Node, s.noQuorum())
	}
}

// printHealth prints the result for a cluster with a quorum, and warns of members that are not ready.
func (c *connection) printHealth(s survey) error {
	warnings := s.conflicts()
	if slices.ContainsFunc(s.reports, func(r client.EndpointReport) bool { return s.foreign(&r) && r.Health != nil && r.Health.Quorum }) {
		return errors.New("both clusters accept writes: " + warnings[0])
	}
	h, ready := s.best.Health, 0
	for _, n := range h.Nodes {
		switch failed := failedChecks(n.Checks); {
		case n.OtherCluster != "":
		case !n.Responded:
			warnings = append(warnings, n.Problem)
		case failed != "":
			warnings = append(warnings, n.ID+" is not ready: "+failed)
		default:
			ready++
			if n.Status != nil && n.Status.Disk.Full {
				warnings = append(warnings, n.ID+" "+fullDiskNote)
			}
		}
	}
	c.warn(warnings)
	return c.printDone(h, "ready: the cluster has a quorum, and %d of %d members are ready", ready, len(h.Nodes))
}
