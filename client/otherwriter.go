package client

import (
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// A cluster that takes writes, and is not the client's own, may have replaced that: after a restore, a recovery or a
// wipe. Or it runs beside it, as an old site does. So the client moves only after it has searched for its own.
const (
	// absentTime is how long the client's cluster must not have responded, and how long a probe waits for it.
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
		c.moveIf(i, r.only, a, func(s *sites) bool { return revisionOf(a) >= s.revision }) // 0.2.0 serves any request
	}
	if ended := c.searchIfAbsent(ctx, i, r.only, a); ended != nil {
		select {
		case <-ended:
		case <-ctx.Done():
		}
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

// moveIf makes the cluster of a the writer, if that is still from, and fits.
func (c *Client) moveIf(i int, from string, a *response, fits func(*sites) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if s := &c.sites; s.active() == from && fits(s) {
		s.moveTo(i, a)
	}
}

// searchIfAbsent notes that an attempt has missed the writer, and got a at endpoint i. If the writer is absent and the
// cluster of a can have replaced it, a search begins, and the result is closed at its end. An old site can't have, nor
// can an emptied one at other endpoints. The search outlasts ctx, so that a client with short timeouts moves too.
func (c *Client) searchIfAbsent(ctx context.Context, i int, writer string, a *response) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	s, id := &c.sites, a.get(headerCluster)
	if s.active() != writer {
		return nil
	}
	if s.missed.IsZero() {
		s.missed = time.Now()
	}
	replaces := revisionOf(a) >= s.revision || id == s.heir && !lists(s.oldSites, id)
	if c.siteSearch != nil || !replaces || time.Since(s.missed) < absentTime {
		return c.siteSearch
	}
	ended, missed := make(chan struct{}), s.missed
	c.siteSearch = ended
	go func() {
		defer close(ended)
		c.probeForWriter(context.WithoutCancel(ctx))
		c.moveIf(i, writer, a, func(s *sites) bool { return s.missed.Equal(missed) })
		c.mu.Lock()
		defer c.mu.Unlock()
		c.siteSearch = nil
	}()
	return ended
}

// probeForWriter makes absentProbes at each endpoint. A response of the writer ends sites.missed.
func (c *Client) probeForWriter(ctx context.Context) {
	r := readWith("/v1/revision", kv.ReadOptions{Consistency: kv.Stale})
	r.header = http.Header{"Connection": {"close"}}
	ctx, cancel := context.WithTimeout(ctx, absentTime)
	defer cancel()
	var probes sync.WaitGroup
	for i := range c.endpoints {
		for range absentProbes {
			probes.Go(func() {
				if a, _ := c.attempt(ctx, i, &r); a != nil {
					c.learnSite(i, a)
				}
			})
		}
	}
	probes.Wait()
}
