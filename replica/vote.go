package replica

import (
	"slices"

	"github.com/settkv/sett/kv"
)

// voteCheck fails while this node is about to become the third voter. A script that replaces one node after the other
// waits for readiness, and would otherwise empty one of the only two voters. before has the other checks.
//
// A node that has been ready is not held again. So the second and the third node of a growing cluster, which get their
// votes one after the other, stay ready in between.
func (r *Replica) voteCheck(before []kv.Check) []kv.Check {
	if r.wasReady.Load() || slices.ContainsFunc(before, func(c kv.Check) bool { return !c.OK }) {
		return nil
	}
	if r.cluster.AwaitsThirdVote() {
		return []kv.Check{{Name: "vote", Detail: "this node waits for its vote; until then both other voters must run"}}
	}
	r.wasReady.Store(true)
	return nil
}
