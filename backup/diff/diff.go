// Package diff finds the differences between a backup and live data, and the changes that undo them. It keeps an index of
// the backup's keys in a temporary database, so its memory is constant.
//
// The package does not connect to a cluster. The caller supplies the live data and applies the changes.
package diff

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/transfer/scratch/tempindex"
	"github.com/settkv/sett/kv"
)

// The keys of the index begin with one of these bytes and end with the user's key.
const (
	spaceBackup = "b" // value: mod_revision, and the item's hash
	spacePut    = "p" // the backup's key must be put; value: mod_revision
	spaceDelete = "d" // the live key must be deleted
)

// Index holds the keys of a backup that lie in a range.
type Index struct {
	// MissingOnly makes Compare ignore the keys that the live data has.
	MissingOnly bool

	rng  kv.Range
	keys *tempindex.Index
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
func Open(b kv.Backup, r kv.Range, now time.Time) (_ *Index, err error) {
	x := &Index{rng: r}
	if x.keys, err = tempindex.Open("sett-diff-"); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, x.Close())
		}
	}()
	for b.Next() {
		e := b.Entry()
		if e.Item.Key == "" || !r.Contains(e.Item.Key) {
			continue
		}
		var value []byte
		expired := !e.Item.ExpiresAt.IsZero() && e.Item.ExpiresAt.Before(now)
		if !e.Deleted && !expired && !e.Item.IsClaim() {
			value = append(revision(&e.Item), hash(&e.Item)...)
		}
		if err := x.keys.Set(spaceBackup+e.Item.Key, value); err != nil {
			return nil, err
		}
	}
	return x, b.Err()
}

func revision(it *kv.Item) []byte { return binary.BigEndian.AppendUint64(nil, uint64(it.ModRevision)) }

// hash returns the SHA-256 of an item's expiry, lease, content type and value.
func hash(it *kv.Item) []byte {
	var ms int64
	if !it.ExpiresAt.IsZero() {
		ms = it.ExpiresAt.UnixMilli()
	}
	h := sha256.New()
	fmt.Fprintf(h, "%d %d %q ", ms, it.Lease, it.ContentType)
	h.Write(it.Value)
	return h.Sum(nil)
}

// Close removes the index.
func (x *Index) Close() error { return x.keys.Close() }

// Compare calls found with each difference from the live data, in key order, and records the change that undoes it.
// live returns the items of the range in that order, and nil at the end.
func (x *Index) Compare(live func() (*kv.Item, error), found func(key string, kind Kind)) error {
	r, err := x.keys.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	it := r.Scan(engine.ScanOptions{Start: []byte(spaceBackup), End: []byte{spaceBackup[0] + 1}})
	defer it.Close()
	cur, err := live()
	if err != nil {
		return err
	}
	stored := it.Next()
	for stored || cur != nil {
		order := 1 // of the backup's key and the live one
		if cur == nil {
			order = -1
		} else if stored {
			order = bytes.Compare(it.Key()[1:], []byte(cur.Key))
		}
		var key string
		var kind Kind
		switch {
		case order >= 0 && (cur.IsClaim() || x.MissingOnly):
		case order > 0:
			key, kind, err = cur.Key, Deleted, x.keys.Set(spaceDelete+cur.Key, []byte{})
		case order < 0:
			key, kind = string(it.Key()[1:]), Added
			err = x.keys.Set(spacePut+key, bytes.Clone(it.Value()[:8]))
		case !bytes.Equal(it.Value()[8:], hash(cur)):
			key, kind, err = cur.Key, Changed, x.keys.Set(spacePut+cur.Key, bytes.Clone(it.Value()[:8]))
		}
		if err != nil {
			return err
		}
		if kind != 0 {
			found(key, kind)
		}
		if order <= 0 {
			stored = it.Next()
		}
		if order >= 0 {
			if cur, err = live(); err != nil {
				return err
			}
		}
	}
	return it.Err()
}

// Change puts an item, or deletes its key.
type Change struct {
	Item   kv.Item
	Delete bool
}

// Changes returns the changes that undo the differences that Compare has found. b is the backup, read again. A put can't
// bring back a lease, so a key with a lease gets an expiry instead: the lease's time to live from now.
func (x *Index) Changes(ctx context.Context, b kv.Backup) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		if err := x.changes(ctx, b, func(c Change) bool { return yield(c, nil) }); err != nil {
			yield(Change{}, err)
		}
	}
}

func (x *Index) changes(ctx context.Context, b kv.Backup, yield func(Change) bool) error {
	r, err := x.keys.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	it := r.Scan(engine.ScanOptions{Start: []byte(spaceDelete), End: []byte{spaceDelete[0] + 1}, KeysOnly: true})
	defer it.Close()
	for it.Next() {
		if !yield(Change{Item: kv.Item{Key: string(it.Key()[1:])}, Delete: true}) {
			return nil
		}
	}
	if err := it.Err(); err != nil {
		return err
	}
	for b.Next() {
		if err := ctx.Err(); err != nil {
			return err
		}
		e := b.Entry()
		if e.Deleted || !x.rng.Contains(e.Item.Key) {
			continue
		}
		// An incremental backup may have changed the key again.
		rev, found, err := r.Get([]byte(spacePut + e.Item.Key))
		if err != nil {
			return err
		}
		c := Change{Item: e.Item}
		if c.Item.Lease != 0 {
			c.Item.Lease, c.Item.ExpiresAt = 0, time.Now().Add(min(e.LeaseTTL, kv.MaxTTL))
		}
		if found && bytes.Equal(rev, revision(&e.Item)) && !yield(c) {
			return nil
		}
	}
	return b.Err()
}
