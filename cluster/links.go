package cluster

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"sync"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// Followers send each other no entries, so a broken link between two of them has no effect until the leader fails. A
// node that collects the margin therefore has each voter call each other one. The call is too big for one packet, so
// that it fails on a link with a wrong MTU, as entries would.
// While a link is broken, a scrape of the metrics and the choice of a successor take up to Timing.Report.

// pingBytes exceeds a jumbo frame, and fits TCP's first window.
const pingBytes = 10 << 10

type ping struct {
	Padding string `json:"padding"`
}

// linkFaults is the result of a server's tests of its links. The fields are those of kv.NodeReport.
type linkFaults struct {
	Unreached []string `json:"unreached"`
	TimedOut  []string `json:"timed_out"`
}

// linkRemedy is the advice for links that may be slow or broken.
const linkRemedy = "check the load of the nodes, and the firewall and the MTU between their Raft addresses"

// ReportsWithLinks is like Reports, and also has the voters test their links to each other.
func (c *Cluster) ReportsWithLinks(ctx context.Context) []kv.NodeReport {
	return c.withLinks(ctx, c.Voters(), c.Reports)
}

// withLinks tests the links between some voters while collect runs, and adds the results to its reports.
func (c *Cluster) withLinks(
	ctx context.Context, voters []roster.Server, collect func(context.Context) []kv.NodeReport,
) (reports []kv.NodeReport) {
	var wg sync.WaitGroup
	wg.Go(func() { reports = collect(ctx) })
	ids := idsOf(voters)
	faults := forEach(ctx, voters, func(ctx context.Context, s roster.Server) linkFaults {
		found, _ := c.unreachedBy(ctx, s.ID, ids...) // if the voter does not respond, its report says so
		return found
	})
	wg.Wait()
	for i := range reports {
		if at := slices.Index(ids, reports[i].ServerID); at >= 0 {
			reports[i].Unreached, reports[i].TimedOut = faults[at].Unreached, faults[at].TimedOut
		}
	}
	return reports
}

// checkLink returns an error unless the server id reaches the other one. It tries twice, because a busy node may
// respond late.
func (c *Cluster) checkLink(ctx context.Context, id, other string) error {
	var cut kv.Cut
	for range 2 {
		missed, err := c.unreachedBy(ctx, id, other)
		switch {
		case err != nil:
			cut = kv.Cut{From: c.cfg.Name, To: c.nameOf(id), TimedOut: isTimeout(err)}
		case len(missed.Unreached) > 0:
			cut = kv.Cut{From: c.nameOf(id), To: c.nameOf(other), TimedOut: len(missed.TimedOut) > 0}
		default:
			return nil
		}
	}
	return kv.NotApplied(kv.CodeConflict, "%s", health.Text(health.OfCut(cut)))
}

// ReachesQuorum tests this node's own links, and reports whether they lead to a majority of the voters.
func (c *Cluster) ReachesQuorum(ctx context.Context) bool {
	ids := idsOf(c.Voters())
	return len(ids)-len(c.unreached(ctx, ids).Unreached) >= quorum(len(ids))
}

func idsOf(servers []roster.Server) []string {
	return converted(servers, func(s roster.Server) string { return s.ID })
}

// unreachedBy is unreached on the server from.
func (c *Cluster) unreachedBy(ctx context.Context, from string, ids ...string) (found linkFaults, err error) {
	if from == c.cfg.ServerID {
		return c.unreached(ctx, ids), nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Report)
	defer cancel()
	err = c.call(ctx, c.Target(from), pathLinkFaults, ids, &found)
	if errors.Is(err, kv.ErrNotFound) { // 0.3.0 names no cause, so none of its links is known to be broken
		err = c.call(ctx, c.Target(from), pathLinks, ids, &found.Unreached)
		found.TimedOut = found.Unreached
	}
	return found, err
}

func (c *Cluster) onLinkFaults(ctx context.Context, ids []string) (linkFaults, error) {
	return c.unreached(ctx, ids), nil
}

// onLinks is onLinkFaults for a node of 0.3.0.
func (c *Cluster) onLinks(ctx context.Context, ids []string) ([]string, error) {
	return c.unreached(ctx, ids).Unreached, nil
}

// unreached calls the servers with the given server ids, and returns the ids of those that don't respond.
func (c *Cluster) unreached(ctx context.Context, ids []string) (found linkFaults) {
	// A third of the time is left for the way to this node and back.
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Report*2/3)
	defer cancel()
	servers, request := c.cfg.Consensus.Configuration(), ping{strings.Repeat("-", pingBytes)}
	for i, err := range forEach(ctx, servers, func(ctx context.Context, s roster.Server) error {
		if s.ID == c.cfg.ServerID || !slices.Contains(ids, s.ID) {
			return nil
		}
		return c.ping(ctx, c.Target(s.ID), request)
	}) {
		if err != nil {
			found.Unreached = append(found.Unreached, servers[i].ID)
		}
		if isTimeout(err) {
			found.TimedOut = append(found.TimedOut, servers[i].ID)
		}
	}
	return found
}

// isTimeout reports whether a call has ended because its caller stopped waiting.
func isTimeout(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) ||
		errors.Is(err, os.ErrDeadlineExceeded)
}

// ping makes the call, and opens a new connection beside it. A firewall may keep the pooled connection of the call, and
// still reject the new ones that an election needs.
func (c *Cluster) ping(ctx context.Context, to peer.Target, request ping) error {
	called := make(chan error, 1)
	go func() { called <- c.call(ctx, to, pathPing, request, &empty{}) }()
	conn, err := c.cfg.Port.Streams(peer.Calls).Dial(ctx, to)
	if err == nil {
		_ = conn.Close() // it has carried only the handshake
	} else if ctx.Err() != nil {
		err = ctx.Err() // an interrupted handshake reports a closed connection
	}
	return cmp.Or(err, <-called)
}
