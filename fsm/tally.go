package fsm

import (
	"cmp"
	"slices"
	"sync"

	"github.com/settkv/sett/kv"
)

// tally is the number of keys of a revision, and their full set hash. A tally of the data that was read from disk must
// equal the tally that was updated with each change. Unlike a checksum, it also shows records that are missing or stale.
type tally struct {
	rev    kv.Revision
	keys   uint64
	digest digest // without the content hash, whose elements are part of those of the full hash
}

// emptyTally returns a tally without keys for the image's revision.
func (im *image) emptyTally() *tally { return &tally{rev: im.rev, digest: digest{base: im.state.base}} }

// newestTally returns the tally of the newest revision, which comes from memory, and the generation of its data.
func (f *FSM) newestTally() (t *tally, generation uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &tally{rev: f.state.rev, keys: f.state.keys, digest: *f.digest}, f.generation
}

// replace replaces the key's record old by cur; nil means that the key is absent.
func (t *tally) replace(key string, old, cur *record) {
	g := &t.digest
	if old != nil {
		_, element := g.elements(key, old)
		g.full.Remove(&element)
		t.keys--
	}
	if cur != nil {
		_, element := g.elements(key, cur)
		g.full.Add(&element)
		t.keys++
	}
}

// addItem adds a key as a client receives it. It hashes the value itself and does not trust a stored hash.
func (t *tally) addItem(it *kv.Item) {
	rec := record{
		create: it.CreateRevision, mod: it.ModRevision, version: it.Version, contentType: it.ContentType,
		expires: millis(it.ExpiresAt), lease: it.Lease, size: uint64(len(it.Value)), value: it.Value,
	}
	if rec.inPieces() {
		rec.hash = hashValue(it.Value)
	}
	t.replace(it.Key, nil, &rec)
}

// undo takes the changes of w back. t must be the tally of the revision at which w ends. undo reads the records of a key
// only at its first change, so overwrites cost no lookups.
func (t *tally) undo(w *walk) error {
	for {
		c, err := w.change()
		if c == nil {
			t.rev = w.from
			return cmp.Or(err, w.reaches(w.to))
		}
		before, first, err := w.begins(c)
		if err != nil {
			return err
		}
		if !first {
			continue
		}
		after, err := w.im.record(c.key)
		if err != nil {
			return err
		}
		t.replace(c.key, after, before)
	}
}

// match returns a corruption error if t, the tally of the data that was read, differs from want.
func (t *tally) match(want *tally) error {
	if t.keys != want.keys || t.digest.full != want.digest.full {
		return digestMismatch(t.keys, want.keys, want.rev)
	}
	return nil
}

func digestMismatch(read, keys uint64, rev kv.Revision) error {
	return kv.Errorf(kv.CodeCorruption, "the data store holds %d keys that do not match the digest of its %d keys at revision %d", read, keys, rev)
}

// keptTallies is the number of backups whose tallies a node keeps. Each series of incremental backups needs one.
const keptTallies = 8

// backupTallies keeps the tallies of the last backups in memory. An incremental backup reads only changes, so it can be
// compared with the digest only if the tally of its base is known.
type backupTallies struct {
	mu         sync.Mutex
	generation uint64
	list       []*tally // oldest first; immutable
}

// keep records the tally of a backup. It drops the tallies of other generations.
func (b *backupTallies) keep(t *tally, generation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.list = slices.DeleteFunc(b.list, func(o *tally) bool { return b.generation != generation || o.rev == t.rev })
	b.list = append(slices.Delete(b.list, 0, max(0, len(b.list)+1-keptTallies)), t)
	b.generation = generation
}

// find returns a copy of the tally of revision rev, or nil if it is not known.
func (b *backupTallies) find(rev kv.Revision, generation uint64) *tally {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.list, func(t *tally) bool { return t.rev == rev })
	if i < 0 || b.generation != generation {
		return nil
	}
	t := *b.list[i]
	return &t
}
