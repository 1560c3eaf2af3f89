package integrity

import (
	"slices"
	"sync"

	"github.com/settkv/sett/internal/state/mvcc"
	"github.com/settkv/sett/kv"
)

// Tally is the number of keys of a revision, and their full set hash. A tally of the data that was read from disk must
// equal the tally that was updated with each change. Unlike a checksum, it also shows records that are missing or stale.
type Tally struct {
	Rev    kv.Revision
	Keys   uint64
	Digest Digest // without the content hash, whose elements are part of those of the full hash
	// Generation tells data sets and databases apart, for Tallies.
	Generation uint64
}

// NewTally returns a tally without keys for the image's revision.
func NewTally(im *mvcc.Image) *Tally { return &Tally{Rev: im.Rev, Digest: Digest{Base: im.State.Base}} }

// Replace replaces the key's record old by cur; nil means that the key is absent.
func (t *Tally) Replace(key string, old, cur *mvcc.Record) {
	g := &t.Digest
	if old != nil {
		_, element := g.elements(key, old)
		g.full.Remove(&element)
		t.Keys--
	}
	if cur != nil {
		_, element := g.elements(key, cur)
		g.full.Add(&element)
		t.Keys++
	}
}

// AddItem adds a key as a client receives it. It hashes the value itself and does not trust a stored hash.
func (t *Tally) AddItem(it *kv.Item) {
	rec := mvcc.RecordOf(it)
	if rec.InPieces() {
		rec.Hash = mvcc.HashValue(it.Value)
	}
	t.Replace(it.Key, nil, rec)
}

// Undo takes the changes of w back. t must be the tally of the revision at which w ends.
func (t *Tally) Undo(w *mvcc.Walk) error {
	t.Rev = w.From
	return w.Differences(func(key string, before, after *mvcc.Record) { t.Replace(key, after, before) })
}

// Match returns a corruption error if t, the tally of the data that was read, differs from want.
func (t *Tally) Match(want *Tally) error {
	if t.Keys != want.Keys || t.Digest.full != want.Digest.full {
		return digestMismatch(t.Keys, want.Keys, want.Rev)
	}
	return nil
}

func digestMismatch(read, keys uint64, rev kv.Revision) error {
	return kv.Errorf(kv.CodeCorruption, "the data store holds %d keys that do not match the digest of its %d keys at revision %d", read, keys, rev)
}

// keptTallies is the number of backups whose tallies a node keeps. Each series of incremental backups needs one.
const keptTallies = 8

// Tallies keeps the tallies of the last backups in memory. An incremental backup reads only changes, so it can be
// compared with the digest only if the tally of its base is known.
type Tallies struct {
	mu   sync.Mutex
	list []*Tally // oldest first; immutable
}

// Keep records the tally of a backup. It drops the tallies of other generations.
func (b *Tallies) Keep(t *Tally) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.list = slices.DeleteFunc(b.list, func(o *Tally) bool { return o.Generation != t.Generation || o.Rev == t.Rev })
	b.list = append(slices.Delete(b.list, 0, max(0, len(b.list)+1-keptTallies)), t)
}

// Find returns a copy of the tally of revision rev, or nil if it is not known.
func (b *Tallies) Find(rev kv.Revision, generation uint64) *Tally {
	b.mu.Lock()
	defer b.mu.Unlock()
	i := slices.IndexFunc(b.list, func(t *Tally) bool { return t.Rev == rev && t.Generation == generation })
	if i < 0 {
		return nil
	}
	return new(*b.list[i])
}
