package client

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// sites tells apart the endpoints of a cluster and those of its standby. The client prefers the site that takes writes,
// and does not go back in time if it must ask the other one. Both sites have the same revisions, and a forced switch
// raises them.
type sites struct {
	// clusters has the cluster's id for each endpoint, or "" until it responds.
	clusters []string
	// writer is the cluster that last took writes, and revision the newest one that it has named. retired is true if
	// it takes none any more.
	writer   string
	revision kv.Revision
	retired  bool
	// former is the writer before that one. heir is a cluster other than former that has responded at an endpoint of
	// the writer, and so may have replaced it.
	former, heir string
}

// accepts reports whether the cluster id, which takes writes, may succeed a writer that has a higher revision and does
// not respond. A writer that is only down must not lose its clients to an old or an emptied site.
func (s *sites) accepts(id string) bool { return s.retired || id == s.heir }

// behind returns the error for a cluster that lacks changes that the client has seen.
func (s *sites) behind(r *request, a *response) *kv.Error {
	advice := "try again, or allow stale reads"
	if a.phase() == kv.StandbyNone {
		advice = "try again, or restart this program if that cluster is gone for good"
	}
	return r.unsent(kv.CodeNotReady, "%s has only revision %d, but this client has seen revision %d at the "+
		"cluster %s: %s", a.endpoint, revisionOf(a), s.revision, s.writer, advice)
}

// unnamed stands for the id of a standby that has rejected the client's token.
const unnamed = "?"

// siteProbeTime bounds the search for another site, so that a silent node delays a standby's response only briefly.
const siteProbeTime = 500 * time.Millisecond

// prefersLocked reports whether endpoint i may lead to the cluster that takes writes.
func (c *Client) prefersLocked(i int) bool {
	s := &c.sites
	known := s.writer != "" && !s.retired
	if s.clusters[i] == "" {
		return known || c.failed[i].IsZero()
	}
	return known && s.clusters[i] == s.writer
}

// probeSites asks all endpoints that are unknown and have not failed whether they belong to a standby.
func (c *Client) probeSites(ctx context.Context) {
	limit := siteProbeTime
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/4)
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, id := range c.sites.clusters {
		if id != "" || !c.failed[i].IsZero() {
			continue
		}
		probes.Go(func() {
			if a, _ := c.probe(ctx, i, "/livez", limit); a == nil {
				c.forget(i)
			} else {
				c.learnSite(i, a)
			}
		})
	}
}

// learnSite takes note of a response of endpoint i. When the writes move, it forgets all other endpoints.
func (c *Client) learnSite(i int, a *response) {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, standby := &c.sites, a.phase() != kv.StandbyNone
	id, rev := a.get(headerCluster), revisionOf(a)
	if standby {
		id = cmp.Or(id, s.clusters[i], unnamed)
	}
	if s.clusters[i] == s.writer && !slices.Contains([]string{"", s.writer, s.former}, id) {
		s.heir = id
	}
	s.clusters[i] = cmp.Or(id, s.clusters[i])
	switch {
	case id == "":
		return
	case id == s.writer && standby == s.retired:
		if !standby {
			s.revision = max(s.revision, rev)
		}
		return
	case id == s.writer:
		s.retired, s.revision = standby, max(s.revision, rev)
	case standby || rev < s.revision && (c.reachesWriterLocked() || !s.accepts(id)):
		return
	default:
		*s = sites{clusters: s.clusters, writer: id, revision: rev, former: s.writer}
	}
	clear(s.clusters)
	s.clusters[i] = id
}

// reachesWriterLocked reports whether an endpoint still leads to the cluster that takes writes.
func (c *Client) reachesWriterLocked() bool {
	return !c.sites.retired && c.hasEndpointLocked(func(id string) bool { return id == c.sites.writer })
}

// hasEndpointLocked reports whether the cluster of an endpoint without a recent failure fits.
func (c *Client) hasEndpointLocked(fits func(cluster string) bool) bool {
	for i, id := range c.sites.clusters {
		if fits(id) && (c.failed[i].IsZero() || id != "" && !c.sidelinedLocked(i)) {
			return true
		}
	}
	return false
}

// leadsElsewhere reports whether the client knows a cluster that takes writes, and endpoint i may lead to another one.
func (c *Client) leadsElsewhere(i int) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sites.writer != "" && !c.sites.retired && c.sites.clusters[i] != c.sites.writer
}

// preflightSite returns an error if r is a write, and endpoint i leads to a cluster that would take it although it is
// behind the writer. The response to the write would tell that too late.
func (c *Client) preflightSite(ctx context.Context, i int, r *request) *kv.Error {
	if !r.write || !c.leadsElsewhere(i) {
		return nil
	}
	ask := readWith("/v1/revision", kv.ReadOptions{Consistency: kv.Stale})
	ask.untimed = true
	ctx, cancel := context.WithTimeout(ctx, c.preflightTime(ctx))
	defer cancel()
	a, v := c.attempt(ctx, i, &ask)
	if a == nil && v.sent && v.err.Code == kv.CodeUnauthenticated { // the write reports the failed login
		return nil
	}
	if a == nil {
		v.err.Outcome = kv.OutcomeNotApplied
		return v.err
	}
	c.learnSite(i, a)
	c.mu.Lock()
	defer c.mu.Unlock()
	// The write itself gets the rejection of a standby, or of a node that does not accept the token.
	if id := a.get(headerCluster); id == "" || id == c.sites.writer || a.phase() != kv.StandbyNone {
		return nil
	}
	return c.sites.behind(r, a)
}

// checkSite returns an error if the call should go on at another endpoint, because a is not from the cluster that
// takes writes. a is the response of endpoint i, and failure its error or nil.
func (c *Client) checkSite(ctx context.Context, i int, r *request, a *response, failure *kv.Error) *kv.Error {
	if a == nil {
		return nil
	}
	c.learnSite(i, a)
	refused, standby := r.write && takesNoWrites(a, failure), a.phase() != kv.StandbyNone
	if !refused && !r.newest {
		return nil
	}
	if standby {
		c.probeSites(ctx)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s, id := &c.sites, cmp.Or(a.get(headerCluster), c.sites.clusters[i])
	elsewhere := standby && (c.reachesWriterLocked() || c.hasEndpointLocked(func(id string) bool { return id == "" }))
	switch rev := revisionOf(a); {
	case !standby && (id == "" || id == s.writer):
	case refused && elsewhere:
		return failure
	case refused:
	case rev != 0 && rev < s.revision && id != s.writer:
		return s.behind(r, a)
	case elsewhere:
		return kv.Errorf(kv.CodeNotReady, "%s takes no writes, and may lag behind: try again", a.endpoint)
	}
	return nil
}

// takesNoWrites reports whether a write has failed only for the role of the cluster. A fenced one rejects most tokens.
func takesNoWrites(a *response, failure *kv.Error) bool {
	return failure != nil && failure.Outcome == kv.OutcomeNotApplied &&
		(failure.Code == kv.CodeStandby || failure.Code == kv.CodeForbidden && a.phase() == kv.StandbyFenced)
}
