package cluster

import (
	"context"
	"slices"
	"strings"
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
	turn   chan struct{} // a semaphore that guards the other fields
	at     time.Time
	margin kv.Margin
}

// Margin returns the margin of the last second. It asks the voters that Raft or gossip sees, which takes at most
// ReportTimeout.
func (c *Cluster) Margin() kv.Margin {
	last := &c.margin
	last.turn <- struct{}{}
	defer func() { <-last.turn }()
	if time.Since(last.at) >= marginAge {
		last.margin = c.MarginOf(c.askVoters(context.Background(), func(id string) bool {
			_, seen := c.gossip.peer(id)
			return seen || id == c.cfg.ServerID || c.inContact(id)
		}))
		last.at = time.Now()
	}
	m := last.margin
	m.Gone, m.Cuts = slices.Clone(m.Gone), slices.Clone(m.Cuts)
	return m
}

// askVoters returns the reports of all voters, with their links. It asks only the chosen ones, so that it need not wait
// for the others. Those count as gone.
func (c *Cluster) askVoters(ctx context.Context, chosen func(serverID string) bool) []kv.NodeReport {
	ctx, cancel := context.WithTimeout(ctx, ReportTimeout)
	defer cancel()
	var asked []kv.Server
	var gone []kv.NodeReport
	for _, s := range c.voters() {
		if chosen(s.ID) {
			asked = append(asked, s)
		} else {
			gone = append(gone, kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID})
		}
	}
	collect := func(ctx context.Context) []kv.NodeReport { return forEach(ctx, asked, c.askReport) }
	return append(c.withLinks(ctx, asked, collect), gone...)
}

// checkServingWithout returns an error unless a majority of the voters other than s serve and reach each other.
//
// Invariant (quorum guard): a voter that responds to heartbeats may still be unable to store entries.
func (c *Cluster) checkServingWithout(ctx context.Context, w *world, s kv.Server) error {
	reports := c.askVoters(ctx, func(id string) bool { return id != s.ID && w.live(id) })
	var causes []string
	for i := range reports {
		r := &reports[i]
		// Other checks can fail on all nodes of a cluster that commits, as during a takeover.
		r.Checks = slices.DeleteFunc(slices.Clone(r.Checks), func(c kv.Check) bool {
			return c.OK || !slices.Contains([]string{"running", "leader", "caught-up", "serving"}, c.Name)
		})
		if len(r.Checks) > 0 {
			causes = append(causes, r.ID+" is not ready")
		} else if !r.Responded && r.ServerID != s.ID {
			causes = append(causes, r.ID+" does not respond")
		}
	}
	m := kv.NewMargin(reports, func(id string) bool { return id != s.ID })
	if m.Connected() >= quorum(m.Voters) {
		return nil
	}
	for _, cut := range m.Cuts {
		causes = append(causes, cut.String())
	}
	return kv.NotApplied(kv.CodeConflict, "without %s only %d of %d voters would serve, and %d are a quorum (%s)",
		w.name(s.ID), m.Connected(), m.Voters, quorum(m.Voters), strings.Join(causes, ", ")).
		Advise(kv.HintForce, "bring the others back first, or use force")
}

// inContact reports whether this node has had recent Raft contact with a server.
func (c *Cluster) inContact(serverID string) bool {
	contact, known := c.cfg.Consensus.LastContact(serverID)
	return known && time.Since(contact) <= c.cfg.Timing.LiveWithin
}
