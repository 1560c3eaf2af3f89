// Package compare finds the differences between a source and live data, and the changes that remove them. It keeps the
// source's keys and hashes in the temporary store, so its memory is constant. The values come from a second reading.
//
// The package does not connect to a cluster. Its callers, merge and backup/diff, supply the live data.
package compare

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/transfer/scratch/tempindex"
	"github.com/settkv/sett/kv"
)

// The keys of the index begin with one of these bytes and end with the user's key.
const (
	spaceSource = "b" // has Facts
	spacePlan   = "p" // has planned
)

// Index holds the keys of a source that lie in a range.
type Index struct {
	rng  kv.Range
	keys *tempindex.Index
	read digest // of all entries in the range
}

// Open reads b to its end and indexes the keys of r. fits sets Facts.Unfit, and may be nil. The caller must close the
// Index.
func Open(ctx context.Context, b kv.Backup, r kv.Range, fits func(*kv.Item) bool) (*Index, error) {
	keys, err := tempindex.Open("sett-diff-")
	if err != nil {
		return nil, err
	}
	x := &Index{rng: r, keys: keys}
	x.read, err = x.walk(ctx, b, func(e *kv.BackupEntry, f Facts) error {
		f.Unfit = fits != nil && !fits(&e.Item)
		return keys.Set(spaceSource+e.Item.Key, encode(f))
	})
	if err != nil {
		return nil, errors.Join(err, x.Close())
	}
	return x, nil
}

// Close removes the index.
func (x *Index) Close() error { return x.keys.Close() }

// walk visits the entries of b that lie in the range, and returns their digest.
func (x *Index) walk(ctx context.Context, b kv.Backup, visit func(*kv.BackupEntry, Facts) error) (d digest, err error) {
	for err == nil && ctx.Err() == nil && b.Next() {
		if e := b.Entry(); e.Item.Key != "" && x.rng.Contains(e.Item.Key) {
			f := factsOf(e)
			d.add(e.Item.Key, f)
			err = visit(e, f)
		}
	}
	return d, cmp.Or(err, ctx.Err(), b.Err())
}

// scan visits the records of a space in key order.
func scan[T Facts | planned](x *Index, space string, visit func(key string, record T) error) error {
	r, err := x.keys.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	it := r.Scan(engine.ScanOptions{Start: []byte(space), End: []byte{space[0] + 1}})
	defer it.Close()
	for err == nil && it.Next() {
		var record T
		_, err = binary.Decode(it.Value(), binary.BigEndian, &record)
		if err == nil {
			err = visit(string(it.Key()[len(space):]), record)
		}
	}
	return cmp.Or(err, it.Err())
}

// Each visits the source's keys in order.
func (x *Index) Each(visit func(*Entry) error) error {
	return scan(x, spaceSource, func(key string, f Facts) error { return visit(&Entry{key, f}) })
}

// Visitor gets both sides of a key. live is nil if the key is absent.
type Visitor func(e *Entry, live *kv.Item) error

// Join visits the keys of both sides in order. A key that the source lacks has a deleted entry. next returns the live
// items of the range in order, and nil at the end.
func (x *Index) Join(next func() (*kv.Item, error), visit Visitor) error {
	live, err := next()
	pair := func(e *Entry) {
		err = visit(e, live)
		if err == nil {
			live, err = next()
		}
	}
	onlyLive := func(r kv.Range) {
		for err == nil && live != nil && r.Contains(live.Key) {
			pair(&Entry{live.Key, Facts{Deleted: true}})
		}
	}
	failed := x.Each(func(e *Entry) error {
		onlyLive(kv.Range{End: e.Key})
		switch {
		case err != nil:
		case live != nil && live.Key == e.Key:
			pair(e)
		default:
			return visit(e, nil)
		}
		return err
	})
	if failed != nil {
		return failed
	}
	onlyLive(kv.Range{})
	return err
}
