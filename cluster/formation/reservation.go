package formation

import "time"

// If a node with bootstrap-expect 1 and no join loses its disk, its next start looks like its first one. It would
// form a new cluster. So the members reserve its address: they dial it until a node responds, and tell
// that node which member the address belongs to. A node without bootstrap-expect needs the same protection from
// sett init, and so do all founders if they lose their disks together.
//
// For example, n1 has formed a cluster alone, and n2 and n3 have joined it. n1 starts again with an empty disk. Within
// Settings.ReserveWait, n2 tells it that its address is that of the member n1. So it forms nothing, and is invited.
//
// Invariant (one formation): a node at a reserved address forms no cluster.

// reservedFor is how long a reservation holds.
const reservedFor = 10 * time.Second

// Reservation says that an address belongs to a member of the caller's cluster.
type Reservation struct {
	ClusterID   string   `json:"cluster_id"`
	ClusterName string   `json:"cluster_name"`
	ServerID    string   `json:"server_id"` // of the member
	Name        string   `json:"name"`      // of the member
	From        string   `json:"from"`      // the caller's name
	Seeds       []string `json:"seeds"`

	arrived time.Time
}

// isRecent reports whether r, which may be nil, still holds.
func (r *Reservation) isRecent() bool { return r != nil && time.Since(r.arrived) <= reservedFor }

// isListedBy reports whether a cluster has reserved this node's address for it.
func (f *Formation) isListedBy(clusterID string) bool {
	r := f.claim.Load()
	return r != nil && r.ClusterID == clusterID && (r.Name == f.cfg.Name || f.cfg.BootstrapExpect == 1)
}

// Reserve handles a reservation of this node's address.
func (f *Formation) Reserve(in Reservation) {
	// With a restore, an operator has asked for a new cluster.
	unrelated := f.cfg.Files.Snapshot != 0 || in.ClusterName != f.cfg.ClusterName ||
		differ(f.cfg.founderToken(), TokenOf(in.ClusterID))
	holds := f.state.ClusterID() == "" && f.cfg.ReserveWait > 0 && in.ServerID != f.cfg.ServerID && !unrelated
	if holds {
		in.arrived = time.Now()
		f.claim.Store(&in)
	}
	// A founder may have no join, and a rebuilt node has forgotten the members.
	if holds && f.cfg.BootstrapExpect == 1 || in.ClusterID == f.state.ClusterID() && !f.state.Started() {
		f.gossip.AddSeeds(in.Seeds)
	}
}
