package cluster

import (
	"context"

	"github.com/settkv/sett/kv"
)

// Transfer hands leadership to the voter named to, or as HandOver does if to is ""; leader only.
// It returns the new leader's name once that node leads. If another server than to has become
// the leader, it fails with kv.ErrNoLeader: that server must be asked.
func (a Admin) Transfer(ctx context.Context, to string) (leader string, err error) {
	c := a.c
	w, err := a.lockChange(ctx)
	if err != nil {
		return "", err
	}
	defer c.unlockChange()
	serverID := ""
	if to != "" {
		s, ok := w.byName(to)
		switch {
		case !ok:
			return "", unknownMember(to)
		case s.ID == w.self:
			return c.cfg.Name, nil
		case !s.Voter:
			return "", kv.NotApplied(kv.CodeConflict, "%s is a nonvoter and can't lead; promote it first", to)
		case !w.live(s.ID):
			return "", kv.NotApplied(kv.CodeConflict, "%s does not respond, so it can't take over", to)
		}
		if err := c.checkNextLeader(ctx, s.ID); err != nil {
			return "", err
		}
		serverID = s.ID
		err = c.cfg.Consensus.Transfer(ctx, serverID)
	} else if _, live := w.voters(w.self); live == 0 {
		err = kv.NotApplied(kv.CodeConflict, "there is no live voter that could take over")
	} else {
		err = c.HandOver(ctx)
	}
	if err != nil {
		return "", err
	}
	next, known := c.Leader() // consensus has waited for the election
	switch {
	case !known:
		return "", kv.Unknown(nil, "leadership was handed over, and the new leader is not known yet")
	case serverID != "" && next.ServerID != serverID:
		return "", leadershipMoved() // another server has won the election
	}
	return next.ID, nil
}

// checkNextLeader returns an error unless the server id has working links with a majority of the voters. It need not be
// ready, because this leader may be the cause. It tries twice, because a busy node may respond late.
func (c *Cluster) checkNextLeader(ctx context.Context, id string) error {
	var voters voterReports
	for range 2 {
		voters = c.askVoters(ctx, c.inContact)
		if voters.canLead(id) {
			return nil
		}
	}
	return kv.NotApplied(kv.CodeConflict, "%s has no working links with a majority of the voters (%s): %s",
		c.nameOf(id), voters.faults(), linkRemedy)
}

// leadershipMoved is the error of a request that the next leader must execute. The caller retries it there.
func leadershipMoved() error {
	return kv.NotApplied(kv.CodeNoLeader, "this node has transferred leadership; retry on the new leader")
}
