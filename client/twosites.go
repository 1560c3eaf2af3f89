package client

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// sites tells apart the endpoints of a cluster and those of its standby. The client prefers the site that takes writes,
// and does not go back in time if it must ask the other one. Both sites have the same revisions, and a forced switch
// raises them.
//
// Each request names the writer, and any other cluster that takes writes rejects it. So the client alone decides when
// it moves, also behind a proxy.
type sites struct {
	// clusters has the cluster's id for each endpoint, or "" until it responds.
	clusters []string
	// writer is the cluster that last took writes, revision the newest one that it has named, and oldSites its header
	// of that name. retired is the time since when it takes no writes, or zero.
	writer   string
	revision kv.Revision
	oldSites string
	retired  time.Time
	// heir is the last other cluster that has responded at an endpoint of the writer, and so may have replaced it.
	heir string
	// missed is when another cluster first turned an attempt away after the writer's last response, or zero.
	missed time.Time
}

const (
	headerOnlyCluster = "Sett-Only-Cluster"
	headerOldSites    = "Sett-Old-Sites"
	headerOther       = "Sett-Other-Cluster"

	// unnamed stands for the id of a standby, or of another cluster, that has rejected the client's token.
	unnamed = "?"
	// siteProbeTime bounds the search for another site, so that a silent node delays a standby's response only briefly.
	siteProbeTime = 500 * time.Millisecond
	// writerProbeTime is the same for a request that must not go to a standby while the other site runs.
	writerProbeTime = 5 * time.Second
	// handoverTime is how long all nodes of both sites may look like standbys at the end of a switch.
	handoverTime = 2 * time.Second
)

// active returns the cluster that takes writes, or "" if none is known.
func (s *sites) active() string {
	if !s.retired.IsZero() {
		return ""
	}
	return s.writer
}

// onlyCluster returns the value of headerOnlyCluster.
func (c *Client) onlyCluster() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sites.active()
}

// awaitsWriter reports whether a cluster that takes writes is to be expected, although only standbys respond.
func (c *Client) awaitsWriter() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sites.active() != "" || time.Since(c.sites.retired) < handoverTime
}

// prefersLocked reports whether endpoint i may lead to the cluster that takes writes.
func (c *Client) prefersLocked(i int) bool {
	s := &c.sites
	if s.clusters[i] == "" {
		return s.active() != "" || c.failed[i].IsZero()
	}
	return s.clusters[i] == s.active()
}

// probeTime returns the time for the search for another site, in a call that ends with ctx.
func probeTime(ctx context.Context, most time.Duration) time.Duration {
	if deadline, ok := ctx.Deadline(); ok {
		return min(most, time.Until(deadline)/4)
	}
	return most
}

// probeSites asks all endpoints that are unknown and have not failed whether they belong to a standby.
func (c *Client) probeSites(ctx context.Context) {
	c.probeUnknown(ctx, probeTime(ctx, siteProbeTime), false)
}

// probeUnknown is probeSites with a given limit. With failedToo, it also asks the endpoints that have failed.
func (c *Client) probeUnknown(ctx context.Context, limit time.Duration, failedToo bool) {
	var probes sync.WaitGroup
	defer probes.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, id := range c.sites.clusters {
		if id != "" || !failedToo && !c.failed[i].IsZero() {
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
	id, was := a.get(headerCluster), s.clusters[i]
	if a.get(headerOther) != "" {
		id = cmp.Or(id, unnamed)
	} else if standby {
		id = cmp.Or(id, was, unnamed)
	}
	if id == "" {
		return
	}
	if id != s.writer && was != "" && (was == s.writer || was == s.heir) {
		s.heir = id
	}
	s.clusters[i] = id
	switch {
	case !standby && id == s.active():
		s.revision, s.oldSites = max(s.revision, revisionOf(a)), a.get(headerOldSites)
		s.missed = time.Time{}
	case id == s.active():
		s.retired, s.revision = time.Now(), max(s.revision, revisionOf(a))
		clear(s.clusters)
		s.clusters[i] = id
	case standby || id == unnamed:
	case s.active() == "" || revisionOf(a) >= s.revision && lists(a.get(headerOldSites), s.writer):
		s.moveTo(i, a)
	}
}

// moveTo makes the cluster of a, the response of endpoint i, the writer.
func (s *sites) moveTo(i int, a *response) {
	*s = sites{
		clusters: s.clusters, writer: a.get(headerCluster), revision: revisionOf(a), oldSites: a.get(headerOldSites),
	}
	clear(s.clusters)
	s.clusters[i] = s.writer
}

// lists reports whether a value of headerOldSites has the id.
func lists(header, id string) bool { return slices.Contains(strings.Fields(header), id) }

// mayReachWriterLocked reports whether an endpoint is worth a try before a standby's response is accepted.
func (c *Client) mayReachWriterLocked() bool {
	for i, id := range c.sites.clusters {
		if id == "" && c.failed[i].IsZero() || id != "" && id == c.sites.active() && !c.sidelinedLocked(i) {
			return true
		}
	}
	return false
}

// writesElsewhere reports whether a, the response of endpoint i to a probe, shows a standby while another endpoint may
// take writes.
func (c *Client) writesElsewhere(ctx context.Context, i int, a *response) bool {
	if a == nil || a.phase() == kv.StandbyNone {
		return false
	}
	c.learnSite(i, a)
	c.probeSites(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mayReachWriterLocked()
}

// passesStandby returns an error if r is for the site that takes writes, and endpoint i may be a standby's while this
// client reaches that site too. A distant site gets more time than in the search for a read. first is set in the first
// round over the endpoints.
func (c *Client) passesStandby(ctx context.Context, i int, r *request, first bool) *kv.Error {
	if !r.forWriter || len(c.endpoints) == 1 {
		return nil
	}
	limit := probeTime(ctx, writerProbeTime)
	a, e := c.probe(ctx, i, "/livez", limit)
	switch {
	case a == nil && first:
		if r.write {
			e.Outcome = kv.OutcomeNotApplied
		}
		return e
	case a == nil || a.phase() == kv.StandbyNone:
		return nil
	}
	c.learnSite(i, a)
	if c.onlyCluster() == "" {
		c.probeUnknown(ctx, limit, true)
	}
	c.mu.Lock()
	reachesWriter := c.sites.active() != "" || c.mayReachWriterLocked()
	c.mu.Unlock()
	if reachesWriter {
		return r.unsent(kv.CodeStandby, "%s takes no writes: try again", a.endpoint)
	}
	if !r.write {
		return nil
	}
	return c.checkSilent(ctx, i, r, limit)
}

// checkSilent returns an error if the standby at endpoint i knows its source at an endpoint that has not responded. Any
// other silent endpoint may be a former node of the standby as well as a proxy of its source, so the caller decides.
func (c *Client) checkSilent(ctx context.Context, i int, r *request, limit time.Duration) *kv.Error {
	c.mu.Lock()
	clusters := slices.Clone(c.sites.clusters)
	c.mu.Unlock()
	if !slices.Contains(clusters, "") {
		return nil
	}
	sources := c.sourcesOf(ctx, i, limit)
	var silent []string
	for j, u := range c.endpoints {
		if clusters[j] != "" {
			continue
		}
		same := func(source *url.URL) bool { return strings.EqualFold(u.Host, source.Host) && u.Path == source.Path }
		if slices.ContainsFunc(sources, same) {
			return r.unsent(kv.CodeStandby, "%s is a standby, and its source at %s does not respond: try again, or "+
				"give only the standby's endpoints to change the standby alone", c.endpoints[i].Redacted(), u.Redacted())
		}
		silent = append(silent, u.Redacted())
	}
	if c.onStandbyChange != nil && !c.onStandbyChange(silent) {
		r.declined = true
		return r.unsent(kv.CodeStandby, "%s is a standby, and %s gave no response: try again",
			c.endpoints[i].Redacted(), strings.Join(silent, ", "))
	}
	return nil
}

// sourcesOf returns the addresses at which the standby at endpoint i knows its source, or none if it does not tell.
func (c *Client) sourcesOf(ctx context.Context, i int, limit time.Duration) (sources []*url.URL) {
	var st wire.Standby
	if a, e := c.probe(ctx, i, standbyPath, limit); e != nil || wire.Unmarshal(a.body, &st) != nil {
		return nil
	}
	for _, text := range slices.Concat(st.Endpoints, st.Members) {
		if source, err := parseEndpoint(text); err == nil {
			sources = append(sources, source)
		}
	}
	return sources
}

// hasSecondSite reports whether an endpoint leads to another cluster than the one that takes writes.
func (c *Client) hasSecondSite(ctx context.Context) bool {
	c.probeUnknown(ctx, probeTime(ctx, writerProbeTime), true)
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.sites.clusters, func(id string) bool { return id != "" && id != c.sites.active() })
}

// checkSite returns an error if the call should go on at another endpoint, because a is not from the cluster that
// takes writes. a is the response of endpoint i, and failure its error or nil.
func (c *Client) checkSite(ctx context.Context, i int, r *request, a *response, failure *kv.Error) *kv.Error {
	if a == nil {
		return nil
	}
	c.learnSite(i, a)
	standby, refused := a.phase() != kv.StandbyNone, takesNoWrites(r, a, failure)
	mayLag := standby && (r.newest || r.past && failure != nil)
	if refused || mayLag {
		c.probeSites(ctx)
	}
	switch id := a.get(headerCluster); {
	case id == "" && a.get(headerOther) != "":
		return r.unsent(kv.CodeNotReady, "%s rejects the token, and does not belong to the cluster %s that this "+
			"client has used: try again, or use a new token if that one is gone for good", a.endpoint, r.only)
	case refused:
		return failure
	case mayLag:
		return c.checkStandbyRead(i, a)
	case standby || r.only == "" || id == "" || id == r.only:
		return nil
	}
	return c.checkOtherWriter(ctx, i, r, a, failure)
}

// checkStandbyRead is checkSite for a standby's response that may differ from that of its source.
func (c *Client) checkStandbyRead(i int, a *response) *kv.Error {
	c.mu.Lock()
	defer c.mu.Unlock()
	s := &c.sites
	switch rev := revisionOf(a); {
	case rev != 0 && rev < s.revision && cmp.Or(a.get(headerCluster), s.clusters[i]) != s.writer:
		return kv.Errorf(kv.CodeNotReady, "%s has only revision %d, but this client has seen revision %d at the "+
			"cluster %s: try again, or allow stale reads", a.endpoint, rev, s.revision, s.writer)
	case c.mayReachWriterLocked():
		return kv.Errorf(kv.CodeNotReady, "%s takes no writes, and may lag behind: try again", a.endpoint)
	}
	return nil
}

// takesNoWrites reports whether r has failed only for the role of the cluster. A fenced one rejects most tokens.
func takesNoWrites(r *request, a *response, failure *kv.Error) bool {
	return failure != nil && failure.Outcome != kv.OutcomeUnknown &&
		(failure.Code == kv.CodeStandby || r.write && failure.Code == kv.CodeForbidden && a.phase() == kv.StandbyFenced)
}

// refusals collects the responses of one call that takesNoWrites has matched.
type refusals struct {
	// last is the newest one, and err its error. switching is true if one has shown a switch, which ends soon. A standby
	// may follow for months.
	last      *response
	err       *kv.Error
	switching bool
}

func (f *refusals) note(a *response, e *kv.Error) {
	f.last, f.err = a, e
	f.switching = f.switching || e.Code == kv.CodeStandby && a.phase() != kv.StandbyFollowing
}
