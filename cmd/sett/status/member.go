package status

import (
	"context"
	"fmt"
	"slices"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/kv"
)

// Member is a connection to one member, for reads from its own disk.
type Member struct {
	Client *client.Client
	Node   Node
	// Newest is the newest revision among the members that respond.
	Newest kv.Revision
	// CutOff is set if a majority of the voters may have taken writes without this member.
	CutOff bool
}

// DialMember connects to the member id. It warns if the member is not ready, because members that don't respond may
// have newer revisions.
func (c *Surveyor) DialMember(ctx context.Context, id string) (m Member, err error) {
	nodes, err := c.Members(ctx)
	if err != nil {
		return m, err
	}
	i := slices.IndexFunc(nodes, func(n Node) bool { return n.ID == id })
	if i < 0 {
		return m, kv.Errorf(kv.CodeNotFound, "the cluster has no member %q; see sett members", id)
	}
	if err := nodes[i].Reachable(); err != nil {
		return m, kv.Errorf(kv.CodeNotReady, "%v", err)
	}
	for _, n := range nodes {
		m.Newest = max(m.Newest, n.Revision)
	}
	if n := nodes[i]; n.Health != Ready {
		c.Warn([]string{fmt.Sprintf("node %s is not ready, so its data may be out of date: %s", id, n.Reason)})
	}
	m.Node, m.CutOff = nodes[i], mayRunUnseen(nodes)
	m.Client, err = c.Dial(nodes[i].Endpoint)
	return m, err
}

// mayRunUnseen reports whether a majority of the voters responds to nobody. A refused connection does not prove that a
// node is down, because firewalls refuse too. Nor does a survivor have all that its dead peers have committed.
func mayRunUnseen(members []Node) bool {
	voters, unseen := 0, 0
	for _, n := range members {
		if !n.member.Voter {
			continue
		}
		voters++
		if n.problem != "" {
			unseen++
		}
	}
	return 2*unseen > voters
}
