package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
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
	var ids []string
	for _, s := range voters {
		ids = append(ids, s.ID)
	}
	unreached := forEach(ctx, voters, func(ctx context.Context, s kv.Server) (found []string) {
		if s.ID == c.cfg.ServerID {
			return c.unreached(ctx, ids)
		}
		// An older version has no such call. If the voter does not respond, its report says so.
		_ = c.call(ctx, c.Target(s.ID), post(pathLinks, ids), &found)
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

func (c *Cluster) onLinks(ctx context.Context, ids []string) ([]string, error) {
	return c.unreached(ctx, ids), nil
}

// unreached calls the voters with the given server ids, and returns the ids of those that don't respond.
func (c *Cluster) unreached(ctx context.Context, ids []string) (found []string) {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	voters, request := c.voters(), post(pathPing, ping{strings.Repeat("-", pingBytes)})
	for i, err := range forEach(ctx, voters, func(ctx context.Context, s kv.Server) error {
		if s.ID == c.cfg.ServerID || !slices.Contains(ids, s.ID) {
			return nil
		}
		return c.call(ctx, c.Target(s.ID), request, &empty{})
	}) {
		if err != nil && !errors.Is(err, kv.ErrNotFound) { // that is the response of an older version
			found = append(found, voters[i].ID)
		}
	}
	return found
}
