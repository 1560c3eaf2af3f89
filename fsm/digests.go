package fsm

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/internal/state/integrity"
	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// checkpointChanges is the number of changed keys after which the digest is stored again. It bounds the keys that a start
// has to read.
const checkpointChanges = 1024

// checkpoint adds the digest to the transaction w.
func (f *FSM) checkpoint(w *engine.Writer) {
	w.Set(mvcc.MetadataKey(metaDigest), (&integrity.Checkpoint{Rev: f.state.Rev, Digest: *f.digest}).Encode())
	f.covered, f.uncovered = f.state.Rev, 0
}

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
func (b *batch) atMilestone() bool { return b.f.state.Rev%milestoneEvery == 0 && len(b.dirty) > 0 }

// IndexAndRevision returns the applied log index and the revision at that index, which is the same on all nodes. Both are
// 0 while an entry is applied in part.
func (f *FSM) IndexAndRevision() (index uint64, revision kv.Revision) {
	p := f.pub.Load()
	if p.Whole() != p.Index {
		return 0, 0
	}
	return p.Index, p.Rev
}

// Digest returns the set hashes at the newest revision.
func (f *FSM) Digest() kv.Digest {
	p := f.pub.Load()
	return p.digest.Report(p.Rev)
}

// Digests returns the digests of the newest revision and of the last milestones. Nodes with the same data have the same
// digest at the same revision.
func (f *FSM) Digests() map[kv.Revision]string {
	p := f.pub.Load()
	out := map[kv.Revision]string{p.Rev: p.digest.Report(p.Rev).Hash}
	for _, d := range p.passed {
		out[d.Revision] = d.Hash
	}
	return out
}

// VerifyContent implements snapshot.Verifier. It compares the keys that r reads with the key count and the digest of the
// same commit, big values with their hashes, and the history with the change blocks. r may belong to any database. The
// error matches kv.ErrCorruption if they differ, and kv.ErrUnknownVersion if a newer version wrote the data.
// If the data lacks entries that this node has applied, the error matches kv.ErrLostWrites and the node stops.
func (f *FSM) VerifyContent(ctx context.Context, r *engine.Reader) error {
	im, err := mvcc.ImageOf(r)
	if err == nil {
		err = CheckLevel(im.State.Level)
	}
	if err != nil {
		return err
	}
	meta, cp, err := loadMetadata(r)
	if err != nil {
		return err
	}
	own := f.pub.Load()
	ours, theirs := integrity.Lineage{Last: own.Position, Terms: own.terms}, integrity.Lineage{Last: im.State.Position, Terms: meta.terms}
	if err := ours.CheckContinued(theirs); err != nil {
		f.fatal(err)
		return err
	}
	return integrity.Verify(ctx, im, cp)
}

// ScrubStep verifies the next part of the data and returns how many bytes it read. If done is true and err is nil, all
// stored data matches its checksums and the digest. An error that matches kv.ErrCorruption means that some data does
// not.
func (f *FSM) ScrubStep() (bytes int, done bool, err error) {
	f.mu.Lock()
	if f.scrub == nil {
		f.scrub = integrity.NewScrub(f.store.Engine(), f.state.Base)
	}
	s := f.scrub
	f.mu.Unlock()
	if bytes, err = s.Prepare(f.read); bytes == 0 && err == nil {
		bytes, done, err = f.scrubKeys(s)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		err = codec.Corrupt(err, "stored data does not match its checksum")
	}
	return bytes, done, err
}

// scrubKeys adds the next page of keys to the scrub. After the last page it compares the result with the FSM's digest.
func (f *FSM) scrubKeys(s *integrity.Scrub) (bytes int, done bool, err error) {
	f.mu.Lock()
	s.BeginPage()
	f.mu.Unlock()
	im, err := f.read()
	if err != nil {
		return 0, false, err
	}
	page, err := s.ReadPage(im)
	im.Close() // before taking the lock: an install holds it while it waits for readers
	if err != nil {
		return page.Bytes, false, err
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	if f.scrub != s {
		return page.Bytes, false, nil // an installed snapshot has replaced the database, or the scrub was restarted
	}
	if im, err = f.read(); err != nil {
		return page.Bytes, false, err
	}
	defer im.Close()
	if done, err = s.AddPage(page, im); !done {
		_, verified := f.ScrubProgress()
		f.scrubbed.Store(&scrubProgress{s.Part(f.state.Keys), verified})
		return page.Bytes, false, err
	}
	f.scrub = nil
	if err = s.Match(&f.state, f.digest); err == nil {
		f.scrubbed.Store(&scrubProgress{0, time.Now()})
	}
	return page.Bytes, true, err
}

// Scrub verifies all stored data without a pause, and that the history is complete.
func (f *FSM) Scrub(ctx context.Context) error {
	f.mu.Lock()
	f.scrub = nil
	f.mu.Unlock()
	for done := false; !done; {
		if err := ctx.Err(); err != nil {
			return err
		}
		var err error
		if _, done, err = f.ScrubStep(); err != nil {
			return err
		}
	}
	im, err := f.read()
	if err != nil {
		return err
	}
	defer im.Close()
	return integrity.VerifyRest(ctx, im)
}

// Merges returns the number of merges that the current database has completed. A merge rewrites all tables.
func (f *FSM) Merges() uint64 { return f.store.Engine().Merges() }

type scrubProgress struct {
	part     float64
	verified time.Time
}

// ScrubProgress returns the fraction of the keys that the current scrub has verified, from 0 to 1, and the time at
// which the last scrub was completed, zero if there was none. It never blocks.
func (f *FSM) ScrubProgress() (part float64, verified time.Time) {
	if p := f.scrubbed.Load(); p != nil {
		return p.part, p.verified
	}
	return 0, time.Time{}
}
