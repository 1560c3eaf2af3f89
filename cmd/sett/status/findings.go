package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/cmd/sett/cli"
	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// findingsTimeout bounds the request for findings that can't fail a command.
const findingsTimeout = time.Second

// Findings returns the list of the best node. It adds the own findings of the endpoints, which that node may not have
// reached. rows may be a result of Nodes, which asks further members.
func (s View) Findings(rows ...Node) []kv.Finding {
	var asked []kv.NodeReport
	for _, r := range s.reports {
		if r.Status != nil && !s.foreign(&r) {
			asked = append(asked, kv.NodeReport{ID: r.Node, ServerID: r.Status.ServerID, Status: r.Status})
		}
	}
	for _, n := range rows {
		if n.direct && n.member != nil {
			asked = append(asked, kv.NodeReport{ID: n.ID, ServerID: n.ServerID, Status: &n.Status})
		}
	}
	list := health.OfMembers(asked)
	if h := s.Best.Health; h != nil { // it has judged the cluster as a whole
		list = health.Merge(h.Findings, slices.DeleteFunc(list, func(f kv.Finding) bool { return f.Node == "" }))
	}
	return health.Merge(list, s.foreignEndpoints())
}

// foreignEndpoints returns a finding for each endpoint of another cluster.
func (s View) foreignEndpoints() (list []kv.Finding) {
	for _, r := range s.reports {
		if s.foreign(&r) {
			list = append(list, health.TwoClusters.Of("", r.Node, input.WithoutPassword(r.Endpoint), r.Cluster.ID,
				s.Best.Node, s.Best.Cluster.ID))
		}
	}
	return list
}

// Conflicts returns a sentence for each endpoint of another cluster, and for each member whose address leads to one.
func (s View) Conflicts() (list []string) {
	for _, f := range s.Findings() {
		if f.Code == health.OtherCluster && (f.Node == "" || s.NoQuorum() == "") { // else the reason says it
			list = append(list, f.String())
		}
	}
	return list
}

// Divergences returns a sentence for each member whose data differs. Only a token with the permission debug gets the
// hashes.
func Divergences(nodes []Node) (list []string) {
	var reports []kv.NodeReport
	for _, n := range nodes {
		if n.member != nil {
			reports = append(reports, kv.NodeReport{ID: n.ID, Status: &n.Status})
		}
	}
	for _, f := range health.OfDigests(reports) {
		list = append(list, f.String())
	}
	return list
}

// Assign gives each row the findings about its node and about the whole cluster. Rows of other clusters keep theirs.
func Assign(nodes []Node, list []kv.Finding) {
	for i, n := range nodes {
		if n.member != nil {
			nodes[i].Findings = new(slices.DeleteFunc(slices.Clone(list), func(f kv.Finding) bool {
				return f.Node != "" && f.Node != n.ID
			}))
		}
	}
}

// Explains reports whether the Reason of n already tells f.
func (n Node) Explains(f kv.Finding) bool {
	switch f.Code {
	case health.NodeDown, health.NotReady, health.CannotServe:
		return f.Node == n.ID && n.Reason != ""
	case health.OtherCluster:
		return f.Node == n.ID && n.problem != ""
	}
	return false
}

// Reasons returns the lines that say why nodes are not ready, and their notes. Nodes share a line if equal findings of
// list explain them, or if they give the same reason.
func Reasons(nodes []Node, list []kv.Finding) (lines []string) {
	var all []kv.Finding
	for _, n := range nodes {
		name := cmp.Or(n.ID, n.Address())
		if n.Reason != "" {
			f := kv.Finding{Node: name, Message: name + " is " + n.state() + ": " + cli.OneLine(n.Reason)}
			f.Group = n.Health + n.Reason
			if i := slices.IndexFunc(list, n.Explains); i >= 0 && list[i].Group != "" {
				f.Group = list[i].Group + n.Health
			}
			all = append(all, f)
		}
		if n.Note != "" {
			all = append(all, kv.Finding{Message: name + " " + cli.OneLine(n.Note)})
		}
	}
	for _, f := range health.Fold(all) {
		lines = append(lines, f.Message)
	}
	return lines
}

// Severity returns the gravity of a finding as commands print it: advice, warning or critical.
func Severity(f kv.Finding) string {
	if f.Gravity == kv.GravityGrave {
		return "critical"
	}
	return string(f.Gravity)
}

// Line returns a finding as commands print it.
func Line(f kv.Finding) string { return cli.OneLine(f.String()) + " [" + string(f.Code) + "]" }

// Fault returns an error unless the cluster has a quorum, all its members are ready, and list has only advice.
func (s View) Fault(nodes []Node, list []kv.Finding) error {
	if why := s.NoQuorum(); why != "" {
		return errors.New("no quorum: " + cli.OneLine(why))
	}
	var codes []string
	for _, f := range health.WithoutAdvice(list, health.AllAdvice) {
		codes = append(codes, string(f.Code))
	}
	if codes != nil {
		return errors.New("the cluster needs attention: " + strings.Join(slices.Compact(codes), ", "))
	}
	if i := slices.IndexFunc(nodes, func(n Node) bool { return n.member != nil && n.Health != Ready }); i >= 0 {
		return fmt.Errorf("%s is %s", nodes[i].ID, nodes[i].state())
	}
	return nil
}

// Verdict folds the findings, and returns the first grave one as an error, and all others.
func Verdict(list []kv.Finding) (others []kv.Finding, err error) {
	list = health.Fold(list)
	i := slices.IndexFunc(list, func(f kv.Finding) bool { return f.Gravity == kv.GravityGrave })
	if i < 0 {
		return list, nil
	}
	return slices.Concat(list[:i], list[i+1:]), errors.New(Line(list[i]))
}

// NodeFindings returns the findings of the node from which cl has had a response. They need a token. If they can't be
// read, that is an error only for a standby or a fenced source.
func NodeFindings(ctx context.Context, cl *client.Client) ([]kv.Finding, error) {
	ordinary := cl.StandbyPhase() == kv.StandbyNone
	if ordinary {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, findingsTimeout)
		defer cancel()
	}
	status, err := cl.Status(ctx)
	if err != nil && !ordinary {
		return nil, fmt.Errorf("the node responds, but the state of the standby is unknown: %s", cli.Line(err))
	}
	return health.OfReport(kv.NodeReport{ID: status.ID, Status: &status}), nil
}

// CheckStandby is the function of that name for a node that a survey has found.
func (n Node) CheckStandby() error {
	if n.Standby.Phase == kv.StandbyNone {
		return nil
	}
	_, err := Verdict(health.OfReport(kv.NodeReport{ID: n.ID, Status: &n.Status}))
	return err
}

// CheckStandby returns an error if cl has had a response from a standby with a grave finding, or from a fenced source.
// It sends no request to an ordinary cluster.
func CheckStandby(ctx context.Context, cl *client.Client) error {
	if cl.StandbyPhase() == kv.StandbyNone {
		return nil
	}
	list, err := NodeFindings(ctx, cl)
	if err == nil {
		_, err = Verdict(list)
	}
	return err
}
