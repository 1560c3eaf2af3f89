package replica

import (
	"slices"

	"github.com/settkv/sett/internal/health"
	"github.com/settkv/sett/kv"
)

// voteCheck fails while this node is about to become one of three voters. A script that replaces one node after the
// other waits for readiness, and would otherwise empty a voter that the quorum needs. before has the other checks.
//
// A member that has been ready is not held again. So the second node of a growing cluster stays ready when the third
// one comes.
func (r *Replica) voteCheck(member bool, before []kv.Check) []kv.Check {
	if !member {
		r.wasReady.Store(false)
	}
	if r.wasReady.Load() || slices.ContainsFunc(before, func(c kv.Check) bool { return !c.OK }) {
		return nil
	}
	if r.cluster.AwaitsThirdVote() {
		return []kv.Check{health.AwaitsVote.Of()}
	}
	r.wasReady.Store(true)
	return nil
}
