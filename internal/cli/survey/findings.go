package survey

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/internal/base/finding"
	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/internal/cli/advice"
	"github.com/settkv/sett/kv"
)

// findingsTimeout bounds the request for findings that can't fail a command.
const findingsTimeout = time.Second

// Findings returns the list of the best node. It adds the findings of the endpoints that this node has not reached,
// and all of them if it has an older version. rows may be a result of Nodes, which asks further members.
func (s View) Findings(rows ...Node) []kv.Finding {
	var h kv.ClusterHealth
	if s.Best.Health != nil {
		h = *s.Best.Health
	}
	h.Margin, h.Nodes = s.Margin(), slices.Clone(h.Nodes)
	reports := slices.Clone(s.reports)
	for _, n := range rows {
		if n.direct && n.member != nil {
			reports = append(reports, client.EndpointReport{Node: n.ID, Status: &n.Status})
		}
	}
	for _, r := range reports {
		if r.Status == nil || s.foreign(&r) {
			continue
		}
		switch i := slices.IndexFunc(h.Nodes, func(n kv.NodeReport) bool { return n.ServerID == r.Status.ServerID }); {
		case i < 0:
			own := kv.NodeReport{ID: r.Node, ServerID: r.Status.ServerID, Responded: true, Status: new(*r.Status)}
			if s.Best.Health != nil { // it is no member, so its data may differ
				own.Status.Digest = kv.Digest{}
			}
			h.Nodes = append(h.Nodes, own)
		case h.Nodes[i].Status == nil || h.Nodes[i].Status.Findings == nil && r.Status.Findings != nil:
			h.Nodes[i].Status = r.Status
		}
	}
	// Only the node can compare the setting secure: an older one drops it from the reports that it collects.
	more := slices.DeleteFunc(finding.OfCluster(h), func(f kv.Finding) bool { return f.Code == finding.SecureDiffers })
	return finding.Merge(finding.Merge(h.Findings, more), s.foreignEndpoints())
}

// foreignEndpoints returns a finding for each endpoint of another cluster.
func (s View) foreignEndpoints() (list []kv.Finding) {
	for _, r := range s.reports {
		if s.foreign(&r) {
			message := fmt.Sprintf("--endpoints names two clusters: %s at %s belongs to %s, but %s to %s, which this "+
				"command describes", r.Node, input.WithoutPassword(r.Endpoint), r.Cluster.ID,
				s.Best.Node, s.Best.Cluster.ID)
			list = append(list, finding.New(finding.OtherCluster, "", message, "use the endpoints of one cluster only"))
		}
	}
	return list
}

// Conflicts returns a sentence for each endpoint of another cluster, and for each member whose address leads to one.
func (s View) Conflicts() (list []string) {
	for _, f := range s.Findings() {
		if f.Code == finding.OtherCluster && (f.Node == "" || s.NoQuorum() == "") { // else the reason says it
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
	for _, f := range finding.OfDigests(reports) {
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

// Explains reports whether the Reason or the Note of n already tells f.
func (n Node) Explains(f kv.Finding) bool {
	switch f.Code {
	case finding.NodeDown, finding.NotReady, finding.CannotServe:
		return f.Node == n.ID && n.Reason != ""
	case finding.OtherCluster:
		return f.Node == n.ID && n.problem != ""
	}
	return f.Code == finding.DiskFull && f.Node == n.ID && n.Note == fullDiskNote()
}

// Line returns a finding as commands print it.
func Line(f kv.Finding) string { return advice.OneLine(f.String()) + " [" + string(f.Code) + "]" }

// Verdict returns the first grave finding as an error, and all other findings.
func Verdict(list []kv.Finding) (others []kv.Finding, err error) {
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
		return nil, fmt.Errorf("the node responds, but the state of the standby is unknown: %s", advice.Line(err))
	}
	return finding.OfReport(kv.NodeReport{ID: status.ID, Status: &status}), nil
}

// CheckStandby is the function of that name for a node that a survey has found.
func (n Node) CheckStandby() error {
	if n.Standby.Phase == kv.StandbyNone {
		return nil
	}
	_, err := Verdict(finding.OfReport(kv.NodeReport{ID: n.ID, Status: &n.Status}))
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
