// Package diff finds the differences between a backup and live data, and the changes that undo them. It keeps an index of
// the backup's keys in a temporary database, so its memory is constant.
//
// The package does not connect to a cluster. The caller supplies the live data and applies the changes.
package diff

import (
	"context"
	"iter"
	"time"

	"github.com/settkv/sett/internal/transfer/merge/compare"
	"github.com/settkv/sett/kv"
)

// Index holds the keys of a backup that lie in a range.
type Index struct {
	// MissingOnly makes Compare ignore the keys that the live data has.
	MissingOnly bool

	keys *compare.Index
	now  time.Time
}

// Kind is a kind of difference.
type Kind int

// The kinds of difference, as seen from the live data.
const (
	Added   Kind = iota + 1 // only the backup has the key
	Changed                 // value, content type, expiry or lease differ
	Deleted                 // only the live data has the key
)

// Open reads b to its end and indexes the keys of r in a temporary directory. It ignores keys that expire before now.
// The caller must close the Index.
//
// Invariant (one holder): the claims of locks are no differences. Restored ones would have equal fences, and the holder
// of a deleted one would go on.
func Open(b kv.Backup, r kv.Range, now time.Time) (*Index, error) {
	keys, err := compare.Open(context.Background(), b, r, nil)
	if err != nil {
		return nil, err
	}
	return &Index{keys: keys, now: now}, nil
}

// Close removes the index.
func (x *Index) Close() error { return x.keys.Close() }

// Compare calls found with each difference from the live data, in key order, and records the change that undoes it.
// live returns the items of the range in that order, and nil at the end.
func (x *Index) Compare(live func() (*kv.Item, error), found func(key string, kind Kind)) error {
	return x.keys.Join(live, func(e *compare.Entry, it *kv.Item) error {
		kind := e.Differ(it, x.now)
		if kind == compare.Same || it != nil && x.MissingOnly {
			return nil
		}
		found(e.Key, Kind(kind))
		return x.keys.Plan(e, it, kind)
	})
}

// Change puts an item, or deletes its key.
type Change struct {
	Item   kv.Item
	Delete bool
}

// Changes returns the changes that undo the differences that Compare has found. b is the backup, read again. A put can't
// bring back a lease, so a key with a lease gets an expiry instead: the lease's time to live from now.
// The sequence ends with an error if b differs from the backup that Open has read.
func (x *Index) Changes(ctx context.Context, b kv.Backup) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		for c, err := range x.keys.Changes(ctx, b) {
			if !yield(Change{Item: c.Item, Delete: c.Kind == compare.Deleted}, err) {
				return
			}
		}
	}
}
