package cluster

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
)

// MarginOf returns the margin for a result of Reports.
func (c *Cluster) MarginOf(reports []kv.NodeReport) kv.Margin {
	return kv.NewMargin(reports, func(serverID string) bool {
		s, _ := c.server(serverID)
		return s.Voter
	})
}

// marginAge is how long Margin repeats a result, so that frequent calls cause no traffic.
const marginAge = time.Second

// recentMargin is the last result of Margin.
type recentMargin struct {
	mu     sync.Mutex
	at     time.Time
	margin kv.Margin
}

// Margin returns the margin of the last second. It asks the voters that Raft or gossip sees, which takes at most
// Timing.Report.
func (c *Cluster) Margin() kv.Margin {
	last := &c.margin
	last.mu.Lock()
	defer last.mu.Unlock()
	if time.Since(last.at) >= marginAge {
		last.margin = c.MarginOf(c.askVoters(context.Background(), func(id string) bool {
			_, seen := c.gossip.Peer(id)
			return seen || c.inContact(id)
		}))
		last.at = time.Now()
	}
	m := last.margin
	m.Gone, m.Cuts = slices.Clone(m.Gone), slices.Clone(m.Cuts)
	return m
}
