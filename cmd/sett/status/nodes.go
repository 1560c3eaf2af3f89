package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// The values of Node.Health.
const (
	Ready       = "ready"
	NotReady    = "not ready"
	unreachable = "unreachable"
)

// Node is one row of the status table.
type Node struct {
	Endpoint string `json:"endpoint"`
	// Health is "ready", "not ready" or "unreachable". After "unreachable" it has the member's state
	// in the cluster, if known.
	Health string `json:"health"`
	// Reason is the reason why the node is not ready or unreachable.
	Reason string `json:"reason,omitempty"`
	// Note has other facts that an operator should know, as a clause that continues the node's name.
	Note string `json:"note,omitempty"`
	Lag  uint64 `json:"lag"`
	// Margin is that of the cluster. It is nil without a quorum, and for a node that is no member.
	Margin *kv.Margin `json:"margin,omitempty"`
	kv.Status

	// member is the node in the list of members, or nil if it is not there.
	member *kv.Member
	// direct is true if the node has sent its status from Endpoint.
	direct bool
	// problem is the reason why the node does not respond to the other nodes, with the remedy.
	problem string
}

// Address returns Endpoint for a message or a table.
func (n Node) Address() string { return input.WithoutPassword(n.Endpoint) }

// state returns Health for a table or a message. A node is down if neither this client nor the leader reaches it.
func (n Node) state() string {
	if n.Health == unreachable+toLeader(kv.StateGone) {
		return "down"
	}
	return n.Health
}

// toLeader returns the end of Health for an unreachable member in a state.
func toLeader(state string) string { return " (" + state + " to the leader)" }

// hasStatus reports whether n.Status comes from the node itself.
func (n Node) hasStatus() bool { return n.direct || n.Revision != 0 }

// Advertised returns the URL of a member, or "". Unless the member names a scheme, it has that of the endpoint like.
func Advertised(m kv.Member, like string) string {
	if m.HTTPAddr == "" || strings.Contains(m.HTTPAddr, "://") {
		return m.HTTPAddr
	}
	scheme, _, _ := strings.Cut(like, "://")
	return scheme + "://" + m.HTTPAddr
}

// Nodes returns a row for each endpoint of the survey, and then for each other member. The status of those comes from the nodes that
// have collected it. Nodes asks a member at its advertised address if no node has its status, or if dialAll is set.
func (c *Surveyor) Nodes(ctx context.Context, s View, dialAll bool) []Node {
	members := s.Best.Cluster.Members
	advertised := func(m kv.Member) string { return Advertised(m, s.Best.Endpoint) }
	var nodes []Node
	for _, r := range s.reports {
		n := endpointRow(r)
		is := func(m kv.Member) bool { return s.isMember(r, m) || s.isSilent(r, m) }
		if i := slices.IndexFunc(members, is); i >= 0 {
			n.member = &members[i]
		}
		nodes = append(nodes, n)
	}
	var ask []string
	for i, m := range members {
		if slices.ContainsFunc(nodes, func(n Node) bool { return n.member == &members[i] }) {
			continue
		}
		nodes = append(nodes, Node{Endpoint: advertised(m), Health: unreachable, member: &members[i]})
		if report, _ := s.collected(m.ServerID); m.HTTPAddr != "" && (dialAll || report.Status == nil) {
			ask = append(ask, advertised(m))
		}
	}
	more, named := c.askAll(ctx, ask), len(s.reports)
	s.reports = slices.AppendSeq(slices.Clip(s.reports), maps.Values(more))
	for i := range nodes {
		n := &nodes[i]
		m := n.member
		if m == nil {
			continue
		}
		// From this machine, the advertised address may lead to another node.
		if r, asked := more[n.Endpoint]; asked && i >= named && (r.Node == "" || s.isMember(r, *m)) {
			*n = endpointRow(r)
			n.member = m
		}
		s.complete(n, i < named)
	}
	return nodes
}

// Members returns a row for each member, ordered by id, for commands that connect to particular nodes. It
// returns an error if the endpoints name two clusters.
func (c *Surveyor) Members(ctx context.Context) ([]Node, error) {
	s, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if foreign := s.foreignEndpoints(); foreign != nil {
		return nil, errors.New(foreign[0].String())
	}
	nodes := slices.DeleteFunc(c.Nodes(ctx, s, true), func(n Node) bool { return n.member == nil })
	// Two endpoints may lead to one node. One that responds comes first, and stays.
	silent := map[bool]int{false: 1}
	slices.SortFunc(nodes, func(a, b Node) int {
		return cmp.Or(strings.Compare(a.ID, b.ID), silent[a.direct]-silent[b.direct])
	})
	return slices.CompactFunc(nodes, func(a, b Node) bool { return a.ID == b.ID }), nil
}

// Reachable returns an error with the cause and the remedy unless the node has responded to this client.
func (n Node) Reachable() error {
	switch {
	case n.direct:
		return nil
	case n.Health == NotReady:
		return fmt.Errorf("node %s is not ready: %s", n.ID, n.Reason)
	case n.Health == Ready:
		return fmt.Errorf("node %s is healthy, but this client does not reach it at %s: add an address of it to "+
			"--endpoints, or raise --timeout if it is slow", n.ID, n.Address())
	case n.problem != "":
		return fmt.Errorf("node %s does not respond at %s: %s", n.ID, n.Address(), n.problem)
	}
	return fmt.Errorf("node %s does not respond at %s: start it, or add an address of it to --endpoints",
		n.ID, n.Address())
}

// isSilent reports whether r has had no response from the address of m, or from the host by which join names m.
func (s View) isSilent(r client.EndpointReport, m kv.Member) bool {
	at := Advertised(m, s.Best.Endpoint)
	u, err := url.Parse(at)
	if err == nil && at != r.Endpoint && s.Best.Status != nil && s.Best.Status.Discovery != nil {
		u.Host = net.JoinHostPort(s.Best.Status.Discovery.Hosts[m.ID], u.Port())
		at = u.String()
	}
	return r.Node == "" && r.Endpoint == at
}

// isMember reports whether r comes from the member m.
func (s View) isMember(r client.EndpointReport, m kv.Member) bool {
	return r.Node == m.ID && !s.foreign(&r) && (r.Status == nil || r.Status.ServerID == m.ServerID)
}

// askAll surveys more endpoints and returns their reports by endpoint.
func (c *Surveyor) askAll(ctx context.Context, endpoints []string) map[string]client.EndpointReport {
	if len(endpoints) == 0 {
		return nil
	}
	cl, err := c.Dial(endpoints...)
	if err != nil { // a member advertises no valid address
		return nil
	}
	defer cl.Close()
	other := Surveyor{Client: cl, Timeout: c.Timeout}
	reports := map[string]client.EndpointReport{}
	for i, r := range other.surveyOnce(ctx).reports {
		reports[endpoints[i]] = r
	}
	return reports
}

// endpointRow returns the row of a node that was asked at its endpoint.
func endpointRow(r client.EndpointReport) Node {
	n := Node{Endpoint: r.Endpoint, Health: Ready, Status: kv.Status{ID: r.Node}, direct: r.Status != nil}
	if n.direct {
		n.Status = *r.Status
	}
	switch {
	case r.Node == "":
		n.Health, n.Reason = unreachable, cli.Line(r.Err)
	case r.NotReady != nil && r.Status == nil && kv.AsError(r.NotReady).Code != kv.CodeNotReady:
		n.Health, n.Reason = unreachable, cli.Line(r.NotReady)
	case r.NotReady != nil:
		n.Health, n.Reason = NotReady, cli.Line(r.NotReady)
	case r.Err != nil:
		n.Note = "did not send its status: " + cli.Line(r.Err)
	}
	return n
}

// complete adds to the row of a member what the other nodes know about it. named is true if the row is that of an endpoint in
// --endpoints.
func (s View) complete(n *Node, named bool) {
	m := n.member
	n.Lag, n.Margin = m.Lag, s.Margin()
	if m.Install != nil && m.State != kv.StateGone {
		n.Note = "receives a snapshot: " + Installed(m.Install)
	}
	report, collected := s.collected(m.ServerID)
	if n.direct {
		if collected && !report.Responded && n.Health == Ready {
			n.Note = "responds to clients, but: " + report.Problem
		}
		return
	}
	n.ID, n.Role, n.AppliedIndex, n.ServerID = m.ID, m.Role, m.AppliedIndex, m.ServerID
	if report.Status != nil {
		n.Status = *report.Status
	}
	switch {
	case n.Health != unreachable: // it serves only the probes, and has said why
	case report.Responded:
		if named {
			n.Note = "responds to the other nodes, but not to this client: " + n.Reason
		}
		n.Health, n.Reason = Ready, failedChecks(report.Checks)
		if n.Reason != "" {
			n.Health = NotReady
		}
	default:
		if s.Best.Cluster.Leader != "" {
			n.Health += toLeader(m.State)
		}
		if collected {
			n.Reason, n.problem = report.Problem, report.Problem
		}
	}
}

func failedChecks(checks []kv.Check) string { return cli.OneLine(health.FailedChecks(checks)) }
