package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/kv"
)

// Surveyor asks the endpoints of a client about their cluster. All fields are required.
type Surveyor struct {
	Client  *client.Client
	Timeout time.Duration // of the whole command
	// Dial returns a client like Client for other endpoints.
	Dial func(endpoints ...string) (*client.Client, error)
	Warn func(warnings []string)
}

// View has the responses of all endpoints.
type View struct {
	reports []client.EndpointReport
	// Best is the report with the most reliable view of a cluster. It is nil if no node has sent its status.
	Best *client.EndpointReport
}

// surveyOnce asks all endpoints. A node that hangs gets a third of --timeout.
func (c *Surveyor) surveyOnce(ctx context.Context) View {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout/3)
	defer cancel()
	s := View{reports: c.Client.Survey(ctx)}
	for i := range s.reports {
		if r := &s.reports[i]; r.Err == nil && (s.Best == nil || reliability(r) > reliability(s.Best)) {
			s.Best = r
		}
	}
	return s
}

// Survey asks all endpoints, and waits for nodes that are starting or overloaded. It returns an error unless a node has
// sent its status.
func (c *Surveyor) Survey(ctx context.Context) (View, error) {
	s := c.surveyOnce(ctx)
	saysWhy := func(r client.EndpointReport) bool { return r.Node != "" && r.NotReady != nil }
	if s.Best == nil && !slices.ContainsFunc(s.reports, saysWhy) {
		if _, err := c.Client.Cluster(ctx); err != nil {
			return s, err
		}
		s = c.surveyOnce(ctx)
	}
	if s.Best == nil {
		return s, s.failure()
	}
	return s, nil
}

// failure returns the reason why no endpoint describes a cluster. It prefers the reasons of nodes to errors of the network.
func (s View) failure() error {
	for _, r := range s.reports {
		if r.Node == "" || r.NotReady == nil {
			continue
		}
		if r.Err != nil && kv.AsError(r.Err).Code == kv.CodeUnauthenticated {
			return fmt.Errorf("%s is not ready (%s), and %w", r.Node, cli.Line(r.NotReady), r.Err)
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

// Cluster is like Survey, but returns an error unless a node is a member of a cluster.
func (c *Surveyor) Cluster(ctx context.Context) (View, error) {
	s, err := c.Survey(ctx)
	if err == nil && len(s.Best.Cluster.Members) == 0 {
		err = s.failure()
	}
	return s, err
}

// foreign reports whether r comes from a node of another cluster than the best report.
func (s View) foreign(r *client.EndpointReport) bool {
	return r.Cluster != nil && r.Cluster.ID != "" && r.Cluster.ID != s.Best.Cluster.ID
}

// collected returns the report of a member that a node of the cluster has collected. It prefers one with a response, because the
// nodes may reach different members. ok is false if no endpoint has one.
func (s View) collected(serverID string) (report kv.NodeReport, ok bool) {
	for _, r := range append([]client.EndpointReport{*s.Best}, s.reports...) {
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

// NoQuorum returns the reason why the cluster has no quorum, or "" if it has one.
func (s View) NoQuorum() string {
	switch b := s.Best; {
	case b.Health != nil:
		return b.Health.Reason
	case b.Cluster.Leader != "":
		return ""
	case b.NotReady != nil:
		return cli.Line(b.NotReady)
	}
	return "no leader is known"
}

// ReportOf returns the report of the node with this id, or nil unless it has described its cluster.
func (s View) ReportOf(node string) *client.EndpointReport {
	for i := range s.reports {
		if r := &s.reports[i]; r.Node == node && r.Cluster != nil {
			return r
		}
	}
	return nil
}
