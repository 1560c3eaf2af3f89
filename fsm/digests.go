package fsm

import (
	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// checkpointChanges is the number of changed keys after which the digest is stored again. It bounds the keys that a start
// has to read.
// Storing the digest in every commit would write 4 KiB each time.
const checkpointChanges = 1024

// checkpoint adds the digest to the transaction w.
func (f *FSM) checkpoint(w *engine.Writer) {
	w.Set(mvcc.MetadataKey(metaDigest), (&integrity.Checkpoint{Rev: f.state.Rev, Digest: *f.digest}).Encode())
	f.covered, f.uncovered = f.state.Rev, 0
}

// Nodes compare their digests, which is possible only at equal revisions. While clients write, two nodes are rarely at the
// same one at the same time. So each node also keeps the digests of its last milestones, the revisions that are multiples of
// milestoneEvery. A batch ends at each milestone, because the digest is up to date only after a commit.
// A command that makes all nodes note their digest would do the same, but needs a new kind of entry.
const (
	milestoneEvery = 1024
	// milestones is the number of digests that a node keeps. They cover the time by which one node may be behind another
	// while clients write as fast as they can.
	milestones = 16
)

// atMilestone reports whether the changes of the batch end at a milestone.
func (b *batch) atMilestone() bool { return b.f.state.Rev%milestoneEvery == 0 && len(b.dirty) > 0 }

// IndexAndRevision returns the applied log index and the revision at that index, which is the same on all nodes. Both are
// 0 while an entry is applied in part.
func (rd *Reader) IndexAndRevision() (index uint64, revision kv.Revision) {
	p := rd.pub.Load()
	if p.Whole() != p.Index {
		return 0, 0
	}
	return p.Index, p.Rev
}

// Digest returns the set hashes at the newest revision.
func (rd *Reader) Digest() kv.Digest {
	p := rd.pub.Load()
	return p.digest.Report(p.Rev)
}

// Digests returns the digests of the newest revision and of the last milestones. Nodes with the same data have the same
// digest at the same revision.
func (rd *Reader) Digests() map[kv.Revision]string {
	p := rd.pub.Load()
	out := map[kv.Revision]string{p.Rev: p.digest.Report(p.Rev).Hash}
	if p.Rev == p.role.Recopied { // a node that has yet to apply the copy has other data, and is not corrupt
		clear(out)
	}
	for _, d := range p.passed {
		out[d.Revision] = d.Hash
	}
	return out
}
