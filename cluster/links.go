package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/peer"
)

// Followers send each other no entries, so a broken link between two of them has no effect until the leader fails. A
// node that collects the margin therefore has each voter call each other one. The call is too big for one packet, so
// that it fails on a link with a wrong MTU, as entries would.
const (
	// pingBytes exceeds a jumbo frame, and fits TCP's first window.
	pingBytes = 10 << 10
	// pingTimeout leaves a third of ReportTimeout for the way to the voter and back.
	pingTimeout = time.Second
)

type ping struct {
	Padding string `json:"padding"`
}

// ReportsWithLinks is like Reports, and also has the voters test their links to each other.
func (c *Cluster) ReportsWithLinks(ctx context.Context) []kv.NodeReport {
	return c.withLinks(ctx, c.voters(), c.Reports)
}

// withLinks tests the links between some voters while collect runs, and adds the results to its reports.
func (c *Cluster) withLinks(
	ctx context.Context, voters []kv.Server, collect func(context.Context) []kv.NodeReport,
) (reports []kv.NodeReport) {
	var wg sync.WaitGroup
	wg.Go(func() { reports = collect(ctx) })
	ids := idsOf(voters)
	unreached := forEach(ctx, voters, func(ctx context.Context, s kv.Server) []string {
		found, _ := c.unreachedBy(ctx, s.ID, ids...) // if the voter does not respond, its report says so
		return found
	})
	wg.Wait()
	for i := range reports {
		if at := slices.Index(ids, reports[i].ServerID); at >= 0 {
			reports[i].Unreached = unreached[at]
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
			cut = kv.Cut{From: c.cfg.Name, To: c.nameOf(id)}
		case len(missed) > 0:
			cut = kv.Cut{From: c.nameOf(id), To: c.nameOf(missed[0])}
		default:
			return nil
		}
	}
	return kv.NotApplied(kv.CodeConflict, "%s: %s", cut, kv.CutRemedy)
}

// ReachesQuorum tests this node's own links, and reports whether they lead to a majority of the voters.
func (c *Cluster) ReachesQuorum(ctx context.Context) bool {
	ids := idsOf(c.voters())
	return len(ids)-len(c.unreached(ctx, ids)) >= quorum(len(ids))
}

func idsOf(servers []kv.Server) (ids []string) {
	for _, s := range servers {
		ids = append(ids, s.ID)
	}
	return ids
}

// unreachedBy is unreached on the server from. It finds nothing if that server has an older version.
func (c *Cluster) unreachedBy(ctx context.Context, from string, ids ...string) (found []string, err error) {
	if from == c.cfg.ServerID {
		return c.unreached(ctx, ids), nil
	}
	ctx, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	err = c.call(ctx, c.Target(from), post(pathLinks, ids), &found)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	}
	return found, err
}

func (c *Cluster) onLinks(ctx context.Context, ids []string) ([]string, error) {
	return c.unreached(ctx, ids), nil
}

// unreached calls the servers with the given server ids, and returns the ids of those that don't respond.
func (c *Cluster) unreached(ctx context.Context, ids []string) (found []string) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	servers, request := c.cfg.Consensus.Configuration(), post(pathPing, ping{strings.Repeat("-", pingBytes)})
	for i, err := range forEach(ctx, servers, func(ctx context.Context, s kv.Server) error {
		if s.ID == c.cfg.ServerID || !slices.Contains(ids, s.ID) {
			return nil
		}
		return c.ping(ctx, c.Target(s.ID), request)
	}) {
		if err != nil && !errors.Is(err, kv.ErrNotFound) { // that is the response of an older version
			found = append(found, servers[i].ID)
		}
	}
	return found
}

// ping makes the call, and opens a new connection beside it. A firewall may keep the pooled connection of the call, and
// still reject the new ones that an election needs.
func (c *Cluster) ping(ctx context.Context, to peer.Target, r request) error {
	called := make(chan error, 1)
	go func() { called <- c.call(ctx, to, r, &empty{}) }()
	conn, err := c.cfg.Port.Streams(peer.Calls).Dial(ctx, to)
	if err == nil {
		_ = conn.Close() // it has carried only the handshake
	}
	return cmp.Or(err, <-called)
}
