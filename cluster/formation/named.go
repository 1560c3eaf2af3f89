package formation

import (
	"cmp"
	"context"

	"github.com/settkv/sett/cluster/gossip"
	"github.com/settkv/sett/internal/wait"
	"github.com/settkv/sett/kv"
)

// Members dial the addresses in their join for ever, also after such an address has passed to a machine of another
// cluster. So it proves nothing that gossip has brought a node and a cluster together. For example, a test cluster
// starts on a machine that production still has in its join. Production finds it and invites it, and the node must
// decline.
//
// Invariant (one formation): a node without a cluster enters only a cluster to which its own join has led, which lists
// it as a member, or whose administrator adds it. The node decides that, so it holds with leaders of any version.

// Invitation is the request of a leader that a node store the id of its cluster.
type Invitation struct {
	ClusterID   string   `json:"cluster_id"`
	ClusterName string   `json:"cluster_name"`
	Seeds       []string `json:"seeds"`
	Rejoin      bool     `json:"rejoin"` // an administrator adds the node: clear its mark of removal
	// NewName is true if no member has or had the node's name. Versions up to 0.2.0 don't send it.
	NewName bool `json:"new_name,omitempty"`
}

// MayEnter reports whether this node accepts the invitation of a leader.
func (f *Formation) MayEnter(ctx context.Context, in Invitation) bool {
	// Adopt checks a stored cluster id, and the leader checks the token and the list of a stand-in.
	if in.Rejoin || f.state.Named() || f.cfg.StandsIn || f.isListedBy(in.ClusterID) {
		return true
	}
	// The invitation can overtake the end of the attempt that has caused it.
	ctx, cancel := context.WithTimeout(ctx, f.cfg.Timing.Reconcile)
	defer cancel()
	for !f.gossip.HasNamed(in.ClusterID) && f.gossip.JoinList().Untried {
		if !wait.For(ctx, f.cfg.Timing.Reconcile/50) {
			break
		}
	}
	if f.gossip.JoinList().OnlySelf() {
		// All others may name this node, and it none. It enters the cluster that it has belonged to, or that its
		// fellow candidates have formed without it.
		return !in.NewName || f.gossip.SawForming(in.ClusterID)
	}
	return f.gossip.HasNamed(in.ClusterID)
}

// Adopt makes this node a member of an existing cluster, at the request of its leader.
func (f *Formation) Adopt(in Invitation) error {
	before := f.state.load()
	var refusal error
	f.mu.Lock()
	err := f.state.update(func(d *durable) {
		switch {
		case d.ClusterID != "" && d.ClusterID != in.ClusterID:
			refusal = kv.Errorf(kv.CodeConflict, "this node belongs to cluster %s", d.ClusterID)
		case d.ClusterID == "" && differ(f.cfg.founderToken(), TokenOf(in.ClusterID)):
			refusal = kv.Errorf(kv.CodeConflict, "this node has another %s than cluster %s", EtcdTokenFlag, in.ClusterID)
		case f.keepsApart(gossip.Meta{ClusterID: in.ClusterID}):
			refusal = kv.Errorf(kv.CodeConflict, "%s", OtherOrigin)
		case d.Promise != nil && d.Promise.ClusterID != in.ClusterID:
			// Invariant (one formation): only the proposer releases a promise.
			refusal = kv.NotApplied(kv.CodeConflict, "%s %s", f.cfg.Name, d.Promise.advice())
		case d.Removed && !in.Rejoin:
			refusal = kv.Errorf(kv.CodeConflict, "this node was removed; it comes back when an administrator adds it")
		case d.Promise != nil:
			keepPromise(d) // the leader's cluster is the one that this node promised to form
		default:
			d.ClusterID, d.Removed = in.ClusterID, false
			d.Seeds = in.Seeds[:min(len(in.Seeds), gossip.MaxSeeds)]
		}
	})
	f.mu.Unlock()
	if err := cmp.Or(refusal, err); err != nil {
		return err
	}
	f.rejection.Store(nil)
	f.gossip.AddSeeds(in.Seeds)
	f.changed(before)
	wait.Signal(f.wake)
	return nil
}

// IgnoresClusters reports whether the clusters in gossip are certainly not this node's: all nodes of its join run, have
// no cluster and are enough for a new one, and no cluster reserves its address. In any other case, the sight of a
// cluster keeps the node from forming one. A node with bootstrap-expect 1 needs no others for a new cluster.
func (f *Formation) IgnoresClusters(l gossip.JoinList) bool {
	_, formed := view{peers: l.Nodes}.formed()
	enough := len(l.Absent) == 0 && 1+len(l.Nodes) >= max(f.cfg.BootstrapExpect, 2)
	return (enough && !f.cfg.StandsIn || f.cfg.BootstrapExpect == 1) && !formed && !f.claim.Load().isRecent()
}
