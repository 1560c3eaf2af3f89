package fsm

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// scrubPageBytes is the size of the data that one step of scrubbing reads.
const scrubPageBytes = 1 << 20

// scrub computes the digest again from the data on disk, page by page, while writes continue. Its digest covers the
// keys before next at their newest revision: each commit also updates it for changed keys in that range. At the end it
// must equal the digest that was updated with each change.
type scrub struct {
	// tables verifies the checksums of the table files. It comes first and also covers the data outside the digest.
	tables func(size int) (read int, err error)

	// leases is the last id up to which the lease table is verified. It comes second.
	leases kv.LeaseID

	digest digest
	keys   uint64
	next   string
	// recent contains the keys that changed while a page is being read. It is nil between pages.
	recent map[string]struct{}
}

// changed must be called with FSM.mu held for each key that a commit changes.
func (s *scrub) changed(key string, old, cur *record) {
	switch {
	case key < s.next:
		s.digest.replace(key, old, cur)
		if old != nil {
			s.keys--
		}
		if cur != nil {
			s.keys++
		}
	case s.recent != nil:
		s.recent[key] = struct{}{}
	}
}

// scrubbed is a record that scrubPage has read.
type scrubbed struct {
	key string
	rec *record
}

// ScrubStep verifies the next part of the data and returns how many bytes it read. If done is true and err is nil, all
// stored data matches its checksums and the digest. An error that matches kv.ErrCorruption means that some data does
// not.
func (f *FSM) ScrubStep() (bytes int, done bool, err error) {
	f.mu.Lock()
	if f.scrub == nil {
		f.scrub = &scrub{tables: f.store.Engine().ScrubTables(), digest: digest{base: f.state.base}}
	}
	s := f.scrub
	f.mu.Unlock()
	if bytes, err = s.tables(scrubPageBytes); bytes == 0 && err == nil && s.leases != lastLease {
		bytes, err = f.scrubLeases(s)
	}
	if bytes == 0 && err == nil {
		bytes, done, err = f.scrubKeys(s)
	}
	if errors.Is(err, engine.ErrCorrupt) {
		err = corrupt(err, "stored data does not match its checksum")
	}
	return bytes, done, err
}

// scrubLeases verifies the next page of the lease table.
func (f *FSM) scrubLeases(s *scrub) (bytes int, err error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	last, bytes, err := im.verifyLeases(context.Background(), s.leases, scrubPageBytes)
	if err == nil {
		s.leases = last
	}
	return bytes, err
}

// scrubKeys adds the next page of keys to the digest. After the last page it compares the result with the FSM's digest.
func (f *FSM) scrubKeys(s *scrub) (bytes int, done bool, err error) {
	f.mu.Lock()
	s.recent = map[string]struct{}{}
	f.mu.Unlock()
	page, end, bytes, err := f.scrubPage(s.next)
	if err != nil {
		return bytes, false, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.scrub != s {
		return bytes, false, nil // an installed snapshot has replaced the database, or the scrub was restarted
	}
	for _, p := range page {
		if _, ok := s.recent[p.key]; !ok {
			s.digest.add(p.key, p.rec)
			s.keys++
		}
	}
	im, err := f.read()
	if err != nil {
		return bytes, false, err
	}
	defer im.close()
	for key := range s.recent {
		if end != "" && key >= end {
			continue
		}
		rec, err := im.record(key)
		if err != nil {
			return bytes, false, err
		}
		if rec != nil {
			s.digest.add(key, rec)
			s.keys++
		}
	}
	s.next, s.recent = end, nil
	_, verified := f.ScrubProgress()
	if end != "" {
		f.scrubbed.Store(&scrubProgress{min(1, float64(s.keys)/float64(max(1, f.state.keys))), verified})
		return bytes, false, nil
	}
	f.scrub = nil
	if s.keys != f.state.keys || !s.digest.equal(f.digest) {
		return bytes, true, digestMismatch(s.keys, f.state.keys, f.state.rev)
	}
	f.scrubbed.Store(&scrubProgress{0, time.Now()})
	return bytes, true, nil
}

// scrubPage reads records with their whole values, starting with key from. end is the first key that it has not read,
// empty if there is none.
func (f *FSM) scrubPage(from string) (page []scrubbed, end string, bytes int, err error) {
	im, err := f.read()
	if err != nil {
		return nil, "", 0, err
	}
	defer im.close()
	scan := im.scan(kv.Range{Start: from}, false)
	defer scan.close()
	for {
		key, rec, err := scan.next()
		if err != nil || rec == nil {
			return page, "", bytes, err
		}
		if bytes > scrubPageBytes {
			return page, key, bytes, nil
		}
		if err := im.verifyRecord(key, rec); err != nil {
			return nil, "", bytes, err
		}
		if !rec.inPieces() {
			rec.value = slices.Clone(rec.value)
		}
		page = append(page, scrubbed{key, rec})
		bytes += len(key) + int(rec.size) + 64
	}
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
	defer im.close()
	// Both checks together find all corruption that can end a backup or a snapshot.
	if err := im.verifyHistory(ctx); err != nil {
		return err
	}
	if err := im.verifyChanges(ctx, im.state.compact); err != nil {
		return err
	}
	// Read the rest too, to have its checksums verified: stored results, and big values of the history.
	it := im.r.Scan(engine.ScanOptions{})
	defer it.Close()
	for ctx.Err() == nil && it.Next() {
	}
	return errors.Join(ctx.Err(), it.Err())
}

// Merges returns the number of merges that the current database has completed. A merge rewrites all tables.
func (f *FSM) Merges() uint64 { return f.store.Engine().Merges() }

// scrubProgress is the progress of scrubbing, as readers see it.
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
