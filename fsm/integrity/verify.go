package integrity

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"hash/maphash"
	"math"
	"slices"

	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

// Verify compares the keys of im with its key count and with its stored digest cp, big values with their hashes, the
// leases with their keys, and the history with the change blocks.
func Verify(ctx context.Context, im *mvcc.Image, cp *Checkpoint) (err error) {
	if err := verifyKeys(ctx, im, cp); err != nil {
		return err
	}
	for last := kv.LeaseID(0); last != mvcc.LastLease; {
		if last, _, err = verifyLeases(ctx, im, last); err != nil {
			return err
		}
	}
	return verifyHistory(ctx, im)
}

// verifyKeys compares the current records with the key count and the stored digest.
func verifyKeys(ctx context.Context, im *mvcc.Image, cp *Checkpoint) error {
	got := NewTally(im)
	scan := im.Scan(kv.Range{}, false)
	scan.Reused = new(mvcc.Record)
	defer scan.Close()
	var batch []batchedValue
	for {
		key, rec, err := scan.Next()
		if err != nil {
			return err
		}
		if rec == nil {
			break
		}
		if len(rec.Runs) == 1 {
			batch = append(batch, batchedValue{rec.Runs[0], rec.Size, rec.Hash})
		} else {
			_, err = VerifiedValue(im, rec)
		}
		if len(batch) == maxBatchedValues {
			err, batch = verifyValues(ctx, im, batch), batch[:0]
		}
		if err := errors.Join(err, ctx.Err(), verifyIndexes(im, key, rec)); err != nil {
			return err
		}
		got.Replace(key, nil, rec)
	}
	if err := verifyValues(ctx, im, batch); err != nil {
		return err
	}
	// The stored digest may be of an earlier revision. The key count is always that of the newest one.
	keys := got.Keys
	if err := verifyChanges(ctx, im, cp.Rev); err != nil {
		return err
	}
	w := im.Walk(ctx, cp.Rev)
	defer w.Close()
	if err := got.Undo(w); err != nil {
		return err
	}
	got.Keys = keys
	return got.Match(&Tally{Rev: im.Rev, Keys: im.State.Keys, Digest: cp.Digest})
}

// verifyChanges compares each change after revision from with the records of its key.
func verifyChanges(ctx context.Context, im *mvcc.Image, from kv.Revision) error {
	w := im.Walk(ctx, from)
	defer w.Close()
	for {
		if e, err := w.Next(); err != nil || e == nil {
			return err
		}
	}
}

// verifyIndexes checks that the indexes have a key that ends with a lease or at a time.
func verifyIndexes(im *mvcc.Image, key string, rec *mvcc.Record) error {
	// Without an entry in an index, the key would end on all other nodes but not on this one.
	if rec.Lease != 0 {
		_, found, err := im.Reader.Get(im.State.Set.AttachedKey(rec.Lease, key))
		if err != nil || !found {
			return cmp.Or[error](err, kv.Errorf(kv.CodeCorruption, "a key is missing in the index of its lease %s", rec.Lease))
		}
	}
	if rec.Expires != 0 {
		_, found, err := im.Reader.Get(im.State.Set.ExpiryKey(rec.Expires, key))
		if err != nil || !found {
			return cmp.Or[error](err, kv.Errorf(kv.CodeCorruption, "a key with a time to live is missing in the expiry index"))
		}
	}
	return nil
}

// VerifiedValue is like Image.Value, and compares a value in pieces with the hash in its record.
func VerifiedValue(im *mvcc.Image, rec *mvcc.Record) ([]byte, error) {
	v, err := im.Value(rec)
	if err == nil && rec.InPieces() && mvcc.HashValue(v) != rec.Hash {
		return nil, kv.Errorf(kv.CodeCorruption, "a value of %d bytes does not match its hash", rec.Size)
	}
	return v, err
}

// batchedValue is the part of a record that verifyValues needs.
type batchedValue struct {
	run  mvcc.Run
	size uint64
	hash [sha256.Size]byte
}

// maxBatchedValues take 16 MiB.
const maxBatchedValues = 256 << 10

// verifyValues verifies values in the order of their pieces. In the order of their keys, each would cost a whole block.
func verifyValues(ctx context.Context, im *mvcc.Image, batch []batchedValue) error {
	slices.SortFunc(batch, func(v, w batchedValue) int {
		return cmp.Or(cmp.Compare(v.run.Rev, w.run.Rev), cmp.Compare(v.run.N, w.run.N))
	})
	for _, v := range batch {
		_, err := VerifiedValue(im, &mvcc.Record{Runs: []mvcc.Run{v.run}, Size: v.size, Hash: v.hash})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
	return nil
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
func verifyHistory(ctx context.Context, im *mvcc.Image) error {
	want := endedSet{seed: maphash.MakeSeed()}
	got := want
	if err := im.EndedByChanges(ctx, want.add); err != nil {
		return err
	}
	if err := im.EndedInHistory(ctx, got.add); err != nil {
		return err
	}
	if got != want {
		return kv.Errorf(kv.CodeCorruption, "the history holds %d records that do not match the %d that were replaced or deleted", got.count, want.count)
	}
	return nil
}

// VerifyRest verifies all of im that a scrub leaves out.
func VerifyRest(ctx context.Context, im *mvcc.Image) error {
	// Both checks together find all corruption that can end a backup or a snapshot.
	if err := verifyHistory(ctx, im); err != nil {
		return err
	}
	if err := verifyChanges(ctx, im, im.State.Compact); err != nil {
		return err
	}
	// Read the rest too, to have its checksums verified: stored results, and big values of the history.
	it := im.Reader.Scan(engine.ScanOptions{})
	defer it.Close()
	for ctx.Err() == nil && it.Next() {
	}
	return errors.Join(ctx.Err(), it.Err())
}

// verifyLeases compares the leases after an id with the index of attached keys, until it has read about a page.
// last is the last id that it has covered. verifyIndexes checks that the index has each key of a lease.
func verifyLeases(ctx context.Context, im *mvcc.Image, after kv.LeaseID) (last kv.LeaseID, bytes int, err error) {
	type size struct{ keys, bytes uint64 }
	last = mvcc.LastLease
	left := map[kv.LeaseID]size{}
	err = im.EachLease(after, func(id kv.LeaseID, l *mvcc.Lease) bool {
		if l.Keys != 0 || l.KeyBytes != 0 {
			left[id] = size{l.Keys, l.KeyBytes}
		}
		if bytes += int(min(math.MaxInt32, mvcc.LeaseBytes*(1+l.Keys)+l.KeyBytes)); bytes >= scrubPageBytes {
			last = id
		}
		return bytes < scrubPageBytes
	})
	if err != nil {
		return last, bytes, err
	}
	err = im.EachAttachedTo(after+1, last, func(id kv.LeaseID, key string) error {
		if left[id] = (size{left[id].keys - 1, left[id].bytes - uint64(len(key))}); left[id] == (size{}) {
			delete(left, id)
		}
		return ctx.Err()
	})
	if err != nil {
		return last, bytes, err
	}
	if len(left) > 0 {
		return last, bytes, kv.Errorf(kv.CodeCorruption, "the index of attached keys does not match %d leases", len(left))
	}
	if last == mvcc.LastLease {
		err = verifyLeaseCount(im)
	}
	return last, bytes, err
}

func verifyLeaseCount(im *mvcc.Image) error {
	n := uint64(0)
	want, err := im.State.Set.LeaseCount(im.Reader)
	if err = cmp.Or(err, im.EachLease(0, func(kv.LeaseID, *mvcc.Lease) bool { n++; return true })); err == nil && n != want {
		err = kv.Errorf(kv.CodeCorruption, "the lease table has %d leases instead of %d", n, want)
	}
	return err
}
