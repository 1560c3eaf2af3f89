package fsm

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// VerifyContent implements snapshot.Verifier. It compares the keys that r reads with the key count and the digest of the
// same commit, big values with their hashes, and the history with the change blocks. r may belong to any database. The
// error matches kv.ErrCorruption if they differ, and kv.ErrUnknownVersion if a newer version wrote the data.
// If the data lacks entries that this node has applied, the error matches kv.ErrLostWrites and the node stops.
func (f *FSM) VerifyContent(ctx context.Context, r *engine.Reader) error {
	s, err := decodeState(r.State())
	if err == nil {
		err = CheckLevel(s.level)
	}
	if err != nil {
		return err
	}
	meta, cp, err := loadMetadata(r)
	if err != nil {
		return err
	}
	own := f.pub.Load()
	if err := (lineage{own.position, own.terms}).checkContinued(lineage{s.position, meta.terms}); err != nil {
		f.fatal(err)
		return err
	}
	im := &image{r: r, state: s, rev: s.rev}
	if err := im.verifyKeys(ctx, cp); err != nil {
		return err
	}
	for last := kv.LeaseID(0); last != lastLease; {
		if last, _, err = im.verifyLeases(ctx, last, scrubPageBytes); err != nil {
			return err
		}
	}
	return im.verifyHistory(ctx)
}

// verifyKeys compares the current records with the key count and the stored digest.
func (im *image) verifyKeys(ctx context.Context, cp *checkpoint) error {
	got := im.emptyTally()
	scan := im.scan(kv.Range{}, false)
	defer scan.close()
	for {
		key, rec, err := scan.next()
		if err != nil {
			return err
		}
		if rec == nil {
			break
		}
		if err := errors.Join(ctx.Err(), im.verifyRecord(key, rec)); err != nil {
			return err
		}
		got.replace(key, nil, rec)
	}
	// The stored digest may be of an earlier revision. The key count is always that of the newest one.
	keys := got.keys
	if err := im.verifyChanges(ctx, cp.rev); err != nil {
		return err
	}
	w := im.walk(ctx, cp.rev)
	defer w.close()
	if err := got.undo(w); err != nil {
		return err
	}
	got.keys = keys
	return got.match(&tally{rev: im.rev, keys: im.state.keys, digest: cp.digest})
}

// verifyChanges compares each change after revision from with the records of its key.
func (im *image) verifyChanges(ctx context.Context, from kv.Revision) error {
	w := im.walk(ctx, from)
	defer w.close()
	for {
		if e, err := w.next(); err != nil || e == nil {
			return err
		}
	}
}

// verifyRecord checks the parts of a key that are stored outside its current record.
func (im *image) verifyRecord(key string, rec *record) error {
	if _, err := im.verifiedValue(rec); err != nil {
		return err
	}
	if rec.lease != 0 {
		_, found, err := im.r.Get(im.state.set.attachedKey(rec.lease, key))
		if err != nil || !found {
			return cmp.Or[error](err, kv.Errorf(kv.CodeCorruption, "a key is missing in the index of its lease %s", rec.lease))
		}
	}
	if rec.expires == 0 {
		return nil
	}
	// Without an entry in the index, the key would expire on all other nodes but not on this one.
	_, found, err := im.r.Get(im.state.set.expiryKey(rec.expires, key))
	if err == nil && !found {
		err = kv.Errorf(kv.CodeCorruption, "a key with a time to live is missing in the expiry index")
	}
	return err
}

// verifiedValue is like value, and compares a value in pieces with the hash in its record.
func (im *image) verifiedValue(rec *record) ([]byte, error) {
	v, err := im.value(rec)
	if err == nil && rec.inPieces() && hashValue(v) != rec.hash {
		return nil, kv.Errorf(kv.CodeCorruption, "a value of %d bytes does not match its hash", rec.size)
	}
	return v, err
}

// endedSet is a hash of a set of ended records that does not depend on their order. With it, change blocks and history
// are compared in two sequential reads, without a lookup for each change.
type endedSet struct {
	seed       maphash.Seed
	count, sum uint64
}

func (s *endedSet) add(key string, mod, end kv.Revision) {
	type name struct {
		key      string
		mod, end kv.Revision
	}
	s.count++
	s.sum += maphash.Comparable(s.seed, name{key, mod, end})
}

// verifyHistory checks that the change blocks are complete, and that the history has exactly the records that they
// ended. It ignores compacted revisions, which an unfinished trim may have removed in part.
func (im *image) verifyHistory(ctx context.Context) error {
	want := endedSet{seed: maphash.MakeSeed()}
	got := want
	if err := im.endedByChanges(ctx, &want); err != nil {
		return err
	}
	start, end := im.state.set.historyRange(kv.Range{})
	it := im.r.Scan(engine.ScanOptions{Start: start, End: end})
	defer it.Close()
	for ctx.Err() == nil && it.Next() {
		rec, err := im.decode(it.Value())
		if err != nil {
			return err
		}
		if rec.end > im.state.compact {
			key, _ := keyOfHistory(it.Key())
			got.add(key, rec.mod, rec.end)
		}
	}
	if err := errors.Join(ctx.Err(), it.Err()); err != nil {
		return err
	}
	if got != want {
		return kv.Errorf(kv.CodeCorruption, "the history holds %d records that do not match the %d that were replaced or deleted", got.count, want.count)
	}
	return nil
}

// endedByChanges reads all change blocks and adds the records that they ended to set.
func (im *image) endedByChanges(ctx context.Context, set *endedSet) error {
	// Start with the first block, even if it lies before the oldest revision. A trim reads those blocks too, and
	// corruption in them would stop the node.
	w := im.walk(ctx, im.state.compact)
	defer w.close()
	w.blocks = im.readBlocks(0)
	w.blocks.start = im.state.compact
	for {
		b, err := w.block()
		if b == nil {
			return cmp.Or(err, w.reaches(im.rev))
		}
		for i := range b.changes {
			if c := &b.changes[i]; c.replaced != 0 && c.rev > im.state.compact {
				set.add(c.key, c.replaced, c.rev)
			}
		}
	}
}
