package client

import (
	"context"
	"net/http"
	"time"

	"github.com/settkv/sett/kv"
)

// A cluster that takes writes, and is not the client's own, may have replaced that: after a restore, a recovery or a
// wipe. Or it runs beside it, as an old site does. So the client moves only after it has searched for its own.
const (
	// absentTime is how long the client's cluster must not have responded.
	absentTime = 2 * time.Second
	// absentProbes is the number of new connections that must all miss it, because a proxy may lead to both.
	absentProbes = 8
)

// checkOtherWriter is checkSite for a cluster that takes writes, but is not the one that r has named.
func (c *Client) checkOtherWriter(ctx context.Context, i int, r *request, a *response, failure *kv.Error) *kv.Error {
	id := a.get(headerCluster)
	if r.cluster != "" && r.cluster != id { // checkCluster has judged it
		return nil
	}
	rejected := failure != nil && failure.Code == kv.CodeNotReady && failure.Outcome != kv.OutcomeUnknown
	if !rejected {
		c.moveIf(i, r, a, func(s *sites) bool { return revisionOf(a) >= s.revision }) // 0.2.0 serves any request
	}
	if c.missesWriter(r, a) && c.probeForWriter(ctx, i) {
		c.moveIf(i, r, a, (*sites).absent)
	}
	switch executed := r.write && (failure == nil || failure.Outcome != kv.OutcomeNotApplied); {
	case executed:
		return nil
	case id != c.onlyCluster():
		return r.unsent(kv.CodeNotReady, "%s belongs to the cluster %s, which may lack what this client has seen at "+
			"the cluster %s: try again, or restart this program if that one is gone for good", a.endpoint, id, r.only)
	case rejected: // the next attempt names this cluster
		return failure
	}
	return nil
}

func (s *sites) absent() bool { return !s.missed.IsZero() && time.Since(s.missed) >= absentTime }

// moveIf makes the cluster of a the writer, if that is still the one that r has named, and fits.
func (c *Client) moveIf(i int, r *request, a *response, fits func(*sites) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := &c.sites; s.active() == r.only && fits(s) {
		s.moveTo(i, a)
	}
}

// missesWriter notes that r has not reached the writer. It reports whether all its endpoints have failed since the
// first such attempt, and the cluster of a can have replaced it. An old site can't, nor can an emptied one at other
// endpoints.
func (c *Client) missesWriter(r *request, a *response) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, id := &c.sites, a.get(headerCluster)
	if s.active() != r.only {
		return false
	}
	if s.missed.IsZero() {
		s.missed = time.Now()
	}
	for i, other := range s.clusters {
		if (other == "" || other == s.writer) && !c.failed[i].After(s.missed) {
			return false
		}
	}
	replaces := revisionOf(a) >= s.revision || id == s.heir && !lists(s.oldSites, id)
	return replaces && s.absent()
}

// probeForWriter makes absentProbes at endpoint i, and reports whether all got a response. One of the writer ends
// sites.missed.
func (c *Client) probeForWriter(ctx context.Context, i int) bool {
	r := readWith("/v1/revision", kv.ReadOptions{Consistency: kv.Stale})
	r.header = http.Header{"Connection": {"close"}}
	for range absentProbes {
		a, _ := c.attempt(ctx, i, &r)
		if a == nil {
			return false
		}
		c.learnSite(i, a)
	}
	return true
}
