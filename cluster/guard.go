package cluster

import (
	"context"
	"slices"

	"github.com/settkv/sett/internal/roster"
	"github.com/settkv/sett/kv"
)

// checkRemoval returns an error unless a majority of the voters other than s, and at least atLeast of them, serve and
// reach each other. Every removal and demotion passes it, unless an administrator uses force.
//
// Invariant (quorum guard): a voter that responds to heartbeats may still be unable to store entries.
//
// If s does not serve, it is enough that those voters have working links with this leader: they carry the cluster
// already. Fewer are not enough, because a voter that serves no reads may still store the entries for the quorum.
func (c *Cluster) checkRemoval(ctx context.Context, w *world, s roster.Server, atLeast int) error {
	if err := w.checkQuorumWithout(s.ID, false); err != nil || !s.Voter {
		return err
	}
	rest := c.askVoters(ctx, func(id string) bool { return id != s.ID && w.live(id) })
	rest = slices.DeleteFunc(rest, func(r kv.NodeReport) bool { return r.ServerID == s.ID })
	connected, need := rest.margin().Connected(), quorum(len(rest))
	switch {
	case connected >= max(need, atLeast):
		return nil
	case connected < atLeast:
		return kv.NotApplied(kv.CodeConflict, "without %s only %d voters would serve, and %d must remain (%s)",
			w.name(s.ID), connected, atLeast, rest.faults())
	case rest.linkedWith(w.self).margin().Ready >= need && c.servesNothing(ctx, s):
		return nil
	}
	return kv.NotApplied(kv.CodeConflict, "without %s only %d of %d voters would serve, and %d are a quorum (%s)",
		w.name(s.ID), connected, len(rest), need, rest.faults()).
		Advise(kv.HintForce, "bring the others back first, or use force")
}

// servesNothing reports whether a server is gone, or says that it does not serve.
func (c *Cluster) servesNothing(ctx context.Context, s roster.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Timing.Report)
	defer cancel()
	if !c.inContact(s.ID) {
		return true
	}
	r := c.askChecks(ctx, s)
	return r.Responded && !serves(r)
}
