package cluster

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// ChecksWith sets the function that returns this node's readiness. Until then the node counts as not responding.
func (c *Cluster) ChecksWith(ready func() []kv.Check) { c.checks.Store(&ready) }

func (c *Cluster) onChecks(context.Context, empty) ([]kv.Check, error) {
	ready := c.checks.Load()
	if ready == nil {
		return nil, kv.Errorf(kv.CodeNotFound, "this node has no checks yet")
	}
	return (*ready)(), nil
}

// askChecks is like askReport, but asks only for the server's readiness.
func (c *Cluster) askChecks(ctx context.Context, s roster.Server) kv.NodeReport {
	n := kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID}
	var err error
	if s.ID == c.cfg.ServerID {
		n.Checks, err = c.onChecks(ctx, empty{})
	} else {
		err = c.call(ctx, c.Target(s.ID), pathChecks, nil, &n.Checks)
	}
	n.Responded = err == nil
	return n
}

// voterReports has the readiness and the links of voters.
type voterReports []kv.NodeReport

// askVoters returns a report for each voter. It asks only the chosen ones, so that it need not wait for the others.
// Those count as gone.
func (c *Cluster) askVoters(ctx context.Context, chosen func(serverID string) bool) voterReports {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Report)
	defer cancel()
	var asked []roster.Server
	var gone []kv.NodeReport
	for _, s := range c.Voters() {
		if chosen(s.ID) {
			asked = append(asked, s)
		} else {
			gone = append(gone, kv.NodeReport{ID: c.nameOf(s.ID), ServerID: s.ID})
		}
	}
	collect := func(ctx context.Context) []kv.NodeReport { return forEach(ctx, asked, c.askChecks) }
	return append(c.withLinks(ctx, asked, collect), gone...)
}

// inContact reports whether a server is this node, or has had recent Raft contact with it.
func (c *Cluster) inContact(serverID string) bool {
	contact, known := c.cfg.Consensus.LastContact(serverID)
	return serverID == c.cfg.ServerID || known && time.Since(contact) <= c.cfg.Timing.LiveWithin
}

// serves reports whether a voter does its part. The other checks can fail on all nodes of a cluster that commits, as
// during a takeover.
func serves(r kv.NodeReport) bool {
	return r.Responded && !fails(r, "running", "leader", "caught-up", kv.CheckServing)
}

// fails reports whether one of the named checks fails.
func fails(r kv.NodeReport, names ...string) bool {
	return slices.ContainsFunc(r.Checks, func(c kv.Check) bool { return !c.OK && slices.Contains(names, c.Name) })
}

// linkedWith returns the server id and the voters whose links with it work in both directions. It returns none if that
// server has not responded.
func (v voterReports) linkedWith(id string) voterReports {
	hub, _ := roster.Find(v, func(r kv.NodeReport) bool { return r.ServerID == id })
	return slices.DeleteFunc(slices.Clone(v), func(r kv.NodeReport) bool {
		cut := slices.Contains(hub.Unreached, r.ServerID) || slices.Contains(r.Unreached, id)
		return cut || !hub.Responded || !r.Responded
	})
}

// canLead reports whether the server id has working links with a majority.
func (v voterReports) canLead(id string) bool { return len(v.linkedWith(id)) >= quorum(len(v)) }

// margin returns a margin in which the voters that serve count as ready.
func (v voterReports) margin() kv.Margin {
	v = slices.Clone(v)
	for i := range v {
		v[i].Checks = []kv.Check{{OK: serves(v[i])}}
	}
	return kv.NewMargin(v, func(string) bool { return true })
}

// faults names the voters that don't serve, and the failed links between the others.
func (v voterReports) faults() string {
	var list []string
	for _, r := range v {
		if !r.Responded {
			list = append(list, r.ID+" does not respond")
		} else if !serves(r) {
			list = append(list, r.ID+" is not ready")
		}
	}
	for _, cut := range v.margin().Cuts {
		list = append(list, health.OfCut(cut).Message)
	}
	return strings.Join(list, ", ")
}
