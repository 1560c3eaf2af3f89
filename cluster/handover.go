package cluster

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// HandOver transfers leadership to a voter that can serve a majority; leader only. It fails with kv.ErrConflict if
// there is none. Unlike Admin.Transfer, it does not wait for a change of the members, so a node that stops can use it.
// Without such a voter, a leader that stops leaves the choice to an election.
func (c *Cluster) HandOver(ctx context.Context) error {
	began := time.Now()
	c.cfg.Consensus.Probe()
	for tries := 1; c.IsLeader(); tries++ {
		voters := c.askVoters(ctx, c.inContact)
		if next := c.nextLeaders(voters); len(next) > 0 {
			return c.transferToFirst(ctx, next)
		}
		// A busy voter may respond late, and one that has just started becomes ready meanwhile.
		waited := tries > 1 && time.Since(began) > c.cfg.Timing.LiveWithin/3
		if waited || !wait.For(ctx, c.cfg.Timing.Reconcile/10) {
			return kv.NotApplied(kv.CodeConflict, "no voter that could take over serves and reaches a majority (%s)",
				voters.faults())
		}
	}
	return c.noLeader()
}

// nextLeaders returns the server ids of the voters that could lead in this node's place, the best first. If all are
// equally fit and none is preferred, it returns the id "", for which consensus picks the most complete log.
func (c *Cluster) nextLeaders(voters voterReports) (ids []string) {
	partners, match := map[string]int{}, map[string]uint64{}
	preferred, flawless := map[string]int{}, true
	for _, v := range voters {
		id := v.ServerID
		// A voter that can't call this leader is not ready for that reason alone.
		fit := serves(v) || slices.Contains(v.Unreached, c.cfg.ServerID) && !fails(v, "running")
		partners[id] = len(voters.linkedWith(id))
		match[id], _ = c.cfg.Consensus.Match(id)
		if id != c.cfg.ServerID && fit && voters.canLead(id) {
			ids = append(ids, id)
			if c.cfg.PreferredLeaders != nil && slices.Contains(c.cfg.PreferredLeaders(), v.ID) {
				preferred[id] = 1
			}
		}
		flawless = flawless && partners[id] == len(voters)
	}
	if flawless && len(ids) == len(voters)-1 && len(preferred) == 0 {
		return []string{""}
	}
	commit := c.cfg.Consensus.CommitIndex()
	progress := func(id string) uint64 { return min(match[id]+catchUpEntries, commit) } // equal if they have caught up
	slices.SortFunc(ids, func(a, b string) int {
		return cmp.Or(cmp.Compare(progress(b), progress(a)), partners[b]-partners[a], preferred[b]-preferred[a],
			cmp.Compare(match[b], match[a]))
	})
	return ids
}

// Equals returns the server ids of the other voters that could lead as well as this leader: they serve, and have
// working links with as many voters. It returns none if this node does not serve, for example because it stops.
func (c *Cluster) Equals(ctx context.Context) []string {
	return c.askVoters(ctx, c.inContact).equalsOf(c.cfg.ServerID)
}

func (v voterReports) equalsOf(leader string) (ids []string) {
	for _, r := range v {
		switch id := r.ServerID; {
		case id == leader && !serves(r):
			return nil
		case id != leader && serves(r) && v.canLead(id) && len(v.linkedWith(id)) >= len(v.linkedWith(leader)):
			ids = append(ids, id)
		}
	}
	return ids
}

// Timing returns the intervals in use, with the defaults filled in.
func (c *Cluster) Timing() Timing { return c.cfg.Timing }

// transferToFirst transfers leadership to the first of the servers that consensus accepts.
func (c *Cluster) transferToFirst(ctx context.Context, ids []string) (err error) {
	for _, id := range ids {
		err = c.cfg.Consensus.Transfer(ctx, id)
		if !errors.Is(err, kv.ErrConflict) || ctx.Err() != nil {
			break
		}
	}
	return err
}
