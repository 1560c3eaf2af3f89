package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// survey has the responses of all endpoints.
type survey struct {
	reports []client.EndpointReport
	// best is the report with the most reliable view of a cluster. It is nil if no node has sent its status.
	best *client.EndpointReport
}

// surveyOnce asks all endpoints of cl. A node that hangs gets a third of --timeout.
func (c *connection) surveyOnce(ctx context.Context, cl *client.Client) survey {
	ctx, cancel := context.WithTimeout(ctx, c.limit/3)
	defer cancel()
	s := survey{reports: cl.Survey(ctx)}
	for i := range s.reports {
		if r := &s.reports[i]; r.Err == nil && (s.best == nil || reliability(r) > reliability(s.best)) {
			s.best = r
		}
	}
	return s
}

// survey is like surveyOnce, but waits for nodes that are starting or overloaded. It returns an error unless a node has sent its
// status.
func (c *connection) survey(ctx context.Context, cl *client.Client) (survey, error) {
	s := c.surveyOnce(ctx, cl)
	if s.best != nil {
		return s, nil
	}
	if !slices.ContainsFunc(s.reports, func(r client.EndpointReport) bool { return r.Node != "" && r.NotReady != nil }) {
		if _, err := cl.Cluster(ctx); err != nil {
			return s, err
		}
		if s = c.surveyOnce(ctx, cl); s.best != nil {
			return s, nil
		}
	}
	return s, s.failure()
}

// failure returns the reason why no endpoint describes a cluster. It prefers the reasons of nodes to errors of the network.
func (s survey) failure() error {
	for _, r := range s.reports {
		if r.Node == "" || r.NotReady == nil {
			continue
		}
		if r.Err != nil && kv.AsError(r.Err).Code == kv.CodeUnauthenticated {
			return fmt.Errorf("%s is not ready (%s), and %w", r.Node, advice.Line(r.NotReady), r.Err)
		}
		return fmt.Errorf("%s is not ready: %w", r.Node, r.NotReady)
	}
	return cmp.Or(s.reports[0].Err, error(kv.Errorf(kv.CodeNotReady, "no node at --endpoints belongs to a cluster; see sett status")))
}

// reliability ranks a node's view of its cluster. The leader of a cluster with a quorum has the best.
func reliability(r *client.EndpointReport) int {
	switch {
	case len(r.Cluster.Members) == 0:
		return 0
	case r.Cluster.Leader == "":
		return 1
	case r.Health != nil && !r.Health.Quorum:
		return 2
	case r.Cluster.Leader != r.Node:
		return 3
	}
	return 4
}

// cluster is like survey, but returns an error unless a node is a member of a cluster.
func (c *connection) cluster(ctx context.Context, cl *client.Client) (survey, error) {
	s, err := c.survey(ctx, cl)
	if err == nil && len(s.best.Cluster.Members) == 0 {
		err = s.failure()
	}
	return s, err
}

// foreign reports whether r comes from a node of another cluster than the best report.
func (s survey) foreign(r *client.EndpointReport) bool {
	return r.Cluster != nil && r.Cluster.ID != "" && r.Cluster.ID != s.best.Cluster.ID
}

// collected returns the report of a member that a node of the cluster has collected. It prefers one with a response, because the
// nodes may reach different members. ok is false if all endpoints have an older version of Sett.
func (s survey) collected(serverID string) (report kv.NodeReport, ok bool) {
	for _, r := range append([]client.EndpointReport{*s.best}, s.reports...) {
		if r.Health == nil || s.foreign(&r) {
			continue
		}
		for _, n := range r.Health.Nodes {
			if n.ServerID == serverID && (!ok || n.Responded && !report.Responded) {
				report, ok = n, true
			}
		}
	}
	return report, ok
}

// noQuorum returns the reason why the cluster has no quorum, or "" if it has one.
func (s survey) noQuorum() string {
	switch b := s.best; {
	case b.Health != nil:
		return b.Health.Reason
	case b.Cluster.Leader != "":
		return ""
	case b.NotReady != nil:
		return advice.Line(b.NotReady)
	}
	return "no leader is known"
}

// conflicts returns a sentence for each endpoint of another cluster, and for each member whose address leads to another cluster.
func (s survey) conflicts() (list []string) {
	for _, r := range s.reports {
		if s.foreign(&r) {
			list = append(list, fmt.Sprintf("--endpoints names two clusters: %s at %s belongs to %s, but %s to %s, which this command describes. "+
				"Use the endpoints of one cluster only", r.Node, r.Endpoint, r.Cluster.ID, s.best.Node, s.best.Cluster.ID))
		}
	}
	if h := s.best.Health; h != nil && h.Quorum { // without a quorum, the reason says it
		for _, n := range h.Nodes {
			if n.OtherCluster != "" {
				list = append(list, n.Problem)
			}
		}
	}
	return list
}

// warn prints warnings about the cluster to standard error.
func (c *connection) warn(warnings []string) {
	for _, w := range warnings {
		fmt.Fprintln(c.app.err, c.fit("sett: warning: "+advice.OneLine(w)))
	}
}
