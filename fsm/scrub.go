package fsm

import (
	"context"
	"errors"
	"time"

	"github.com/settkv/sett/fsm/integrity"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// VerifyContent implements snapshot.Source. It compares the keys that r reads with the key count and the digest of the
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
	err = integrity.Verify(ctx, im, cp)
	if errors.Is(err, kv.ErrUnknownVersion) { // this version knows all formats of that level
		return kv.Errorf(kv.CodeCorruption, "%v", err)
	}
	return err
}

// ScrubStep verifies the next part of the data and returns how many bytes it read. If done is true and err is nil, all
// stored data matches its checksums and the digest. An error that matches kv.ErrCorruption means that some data does
// not. It must not be called concurrently, also not with Scrub.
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
