package client

import (
	"context"
	"slices"
	"time"

	"github.com/settkv/sett/kv"
)

// movedCheckEvery is how often the streams at an endpoint ask whether the writes have moved to the other site.
const movedCheckEvery = 15 * time.Second

// movedCheck is the last result of writesHaveLeft for an endpoint.
type movedCheck struct {
	at    time.Time
	moved bool
}

// writesHaveLeft reports whether the stream is at a standby, while another endpoint takes writes. A switch does not end
// a stream, and a standby without its source goes on reporting progress. All streams of an endpoint share the probes.
func (c *Client) writesHaveLeft(ctx context.Context, s *lineStream) bool {
	if len(c.endpoints) == 1 || time.Since(s.opened) < movedCheckEvery {
		return false
	}
	c.mu.Lock()
	last := c.moved[s.index]
	due := time.Since(last.at) >= movedCheckEvery
	if due {
		c.moved[s.index].at = time.Now()
	}
	c.mu.Unlock()
	if !due {
		return last.moved
	}
	moved := false
	if a, _ := c.probe(ctx, s.index, "/livez", siteProbeTime); a != nil && a.phase() != kv.StandbyNone {
		c.learnSite(s.index, a)
		moved = slices.ContainsFunc(c.order(false), func(i int) bool { return i != s.index && c.takesWrites(ctx, i) })
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.moved[s.index].moved = moved
	return moved
}

// takesWrites asks whether endpoint i belongs to a cluster that is no standby.
func (c *Client) takesWrites(ctx context.Context, i int) bool {
	a, _ := c.probe(ctx, i, "/livez", 4*siteProbeTime)
	if a == nil {
		return false
	}
	c.learnSite(i, a)
	return a.phase() == kv.StandbyNone && a.get(headerCluster) != ""
}
