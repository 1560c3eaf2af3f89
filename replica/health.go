package replica

import (
	"context"
	"sync"

	"github.com/settkv/sett/cluster"
	"github.com/settkv/sett/kv"
)

// Health asks all members for their status and readiness, and checks that the cluster has a quorum. It takes at most
// cluster.ReportTimeout. The result includes the hashes of the digests.
func (r *Replica) Health(ctx context.Context) kv.ClusterHealth {
	ctx, cancel := context.WithTimeout(ctx, cluster.ReportTimeout)
	defer cancel()
	var h kv.ClusterHealth
	var wg sync.WaitGroup
	wg.Go(func() { h.Nodes = r.cluster.Reports(ctx) })
	h.Quorum, h.Reason = r.confirmQuorum(ctx)
	wg.Wait()
	return h
}

// confirmQuorum asks the leader for a read index, which it gives only after a quorum has responded to it.
func (r *Replica) confirmQuorum(ctx context.Context) (ok bool, reason string) {
	if _, known := r.Leader(); known {
		if _, _, err := r.readIndex(ctx); err == nil {
			return true, ""
		}
	} else {
		r.cluster.Diagnose(ctx)
	}
	if leader, known := r.Leader(); known {
		return false, "the leader " + leader.ID + " has not confirmed a quorum in time: ask again, and check the network and the disks of the voters"
	}
	reason, _ = r.cluster.WhyNoLeader()
	return false, reason
}
