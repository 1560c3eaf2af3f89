package client

import (
	"cmp"
	"time"

	"github.com/settkv/sett/kv"
)

// sites tells apart the endpoints of a cluster and those of its standby. The client prefers the site that takes writes,
// and its reads don't go back in time if it must ask the other one. Both sites have the same revisions, and a forced
// switch raises them.
type sites struct {
	// clusters has the cluster's id for each endpoint, or "" until it responds.
	clusters []string
	// writer is the cluster that last took writes, and revision the newest one that it has named. retired is true if
	// it takes none any more.
	writer   string
	revision kv.Revision
	retired  bool
}

// unnamed stands for the id of a standby that has rejected the client's token.
const unnamed = "?"

// prefers reports whether endpoint i may lead to the cluster that takes writes.
func (s *sites) prefers(i int) bool {
	return s.clusters[i] == "" || s.clusters[i] == s.writer && !s.retired
}

// learnSiteLocked takes note of a response of endpoint i. When the writes move, it forgets all other endpoints.
func (c *Client) learnSiteLocked(i int, a *response) {
	s, standby := &c.sites, a.phase() != kv.StandbyNone
	id, rev := a.get(headerCluster), revisionOf(a)
	if standby {
		id = cmp.Or(id, s.clusters[i], unnamed)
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
	case standby || rev < s.revision && c.reachesWriterLocked():
		return
	default:
		s.writer, s.revision = id, rev
		s.retired = false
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
		if at := c.failed[i]; fits(id) && (at.IsZero() || id != "" && time.Since(at) > sidelined) {
			return true
		}
	}
	return false
}

// checkSite returns an error if the call should go on at another endpoint, because a is not from the cluster that
// takes writes. a is the response of endpoint i, and failure its error or nil.
func (c *Client) checkSite(i int, r *request, a *response, failure *kv.Error) *kv.Error {
	if a == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.learnSiteLocked(i, a)
	s, id := &c.sites, c.sites.clusters[i]
	rev, standby := revisionOf(a), a.phase() != kv.StandbyNone
	switch {
	case !standby && (id == "" || id == s.writer):
		return nil
	case r.write && takesNoWrites(a, failure):
		if c.hasEndpointLocked(func(other string) bool { return other == "" }) || c.reachesWriterLocked() {
			return failure
		}
	case !r.newest:
	case rev != 0 && rev < s.revision && id != s.writer:
		return kv.Errorf(kv.CodeNotReady, "%s has only revision %d, but this client has seen revision %d at the "+
			"cluster %s: try again, or allow stale reads", a.endpoint, rev, s.revision, s.writer)
	case standby && c.hasEndpointLocked(func(other string) bool { return other == "" }):
		return kv.Errorf(kv.CodeNotReady, "%s takes no writes, and may lag behind: try again", a.endpoint)
	}
	return nil
}

// takesNoWrites reports whether a write has failed only for the role of the cluster. A fenced one rejects most tokens.
func takesNoWrites(a *response, failure *kv.Error) bool {
	return failure != nil && failure.Outcome == kv.OutcomeNotApplied &&
		(failure.Code == kv.CodeStandby || failure.Code == kv.CodeForbidden && a.phase() == kv.StandbyFenced)
}
