package client

import "github.com/settkv/sett/kv"

// A client may have the endpoints of a cluster and of its standby. It then prefers those that take writes, and its
// reads don't go back in time if it must ask the standby.

// progress is a revision that a cluster has named while it took writes.
type progress struct {
	cluster  string
	revision kv.Revision
}

// advance takes note of a response.
func (p *progress) advance(a *response) {
	id, rev := a.get(headerCluster), revisionOf(a)
	if id != "" && a.phase() == kv.StandbyNone && (id != p.cluster || rev > p.revision) {
		*p = progress{id, rev}
	}
}

// checkStandby returns an error if a is the response of a standby to a read of the newest data, and lacks a revision
// that the client has seen at another cluster. Both sites of a pair have the same revisions.
func (c *Client) checkStandby(r *request, a *response) *kv.Error {
	if !r.newest || a == nil || a.phase() == kv.StandbyNone {
		return nil
	}
	c.mu.Lock()
	seen := c.seen
	c.mu.Unlock()
	rev := revisionOf(a)
	if rev == 0 || rev >= seen.revision || a.get(headerCluster) == seen.cluster {
		return nil
	}
	return kv.Errorf(kv.CodeNotReady, "%s takes no writes, and has only revision %d, but this client has seen revision "+
		"%d at the cluster %s: try again, or allow stale reads", a.endpoint, rev, seen.revision, seen.cluster)
}
