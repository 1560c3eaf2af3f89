package fsm

import "github.com/settkv/sett/kv"

// Nodes compare their digests, which is possible only at equal revisions. While clients write, two nodes are rarely at the
// same one at the same time. So each node also keeps the digests of its last milestones, the revisions that are multiples of
// milestoneEvery. A batch ends at each milestone, because the digest is up to date only after a commit.
const (
	milestoneEvery = 1024
	// milestones is the number of digests that a node keeps. They cover the time by which one node may be behind another
	// while clients write as fast as they can.
	milestones = 16
)

// atMilestone reports whether the changes of the batch end at a milestone.
func (b *batch) atMilestone() bool { return b.f.state.rev%milestoneEvery == 0 && len(b.dirty) > 0 }

// noteMilestone keeps the digest if the commit has reached a milestone. It is called with mu held.
func (f *FSM) noteMilestone() {
	if f.state.rev%milestoneEvery != 0 {
		return
	}
	var next []kv.Digest
	if old := f.passed.Load(); old != nil {
		next = append(next, (*old)[max(0, len(*old)-milestones+1):]...)
	}
	next = append(next, f.digest.report(f.state.rev))
	f.passed.Store(&next)
}

// IndexAndRevision returns the applied log index and the revision at that index, which is the same on all nodes. Both are
// 0 while an entry is applied in part.
func (f *FSM) IndexAndRevision() (index uint64, revision kv.Revision) {
	p := f.pub.Load()
	if p.whole() != p.index {
		return 0, 0
	}
	return p.index, p.rev
}

// Digests returns the digests of the newest revision and of the last milestones. Nodes with the same data have the same
// digest at the same revision.
func (f *FSM) Digests() map[kv.Revision]string {
	newest := f.Digest()
	out := map[kv.Revision]string{newest.Revision: newest.Hash}
	if passed := f.passed.Load(); passed != nil {
		for _, d := range *passed {
			out[d.Revision] = d.Hash
		}
	}
	return out
}
