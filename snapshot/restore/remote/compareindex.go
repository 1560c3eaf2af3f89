package remote

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"

	"github.com/settkv/sett/internal/storage/scratch"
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
	keys *scratch.Index
	read digest // of all entries in the range
}

// OpenIndex reads b to its end and indexes the keys of r. fits sets Facts.Unfit. The caller must close the Index.
func OpenIndex(ctx context.Context, b kv.Backup, r kv.Range, fits func(*kv.Item) bool) (*Index, error) {
	keys, err := scratch.OpenIndex("", "sett-diff-")
	if err != nil {
		return nil, err
	}
	x := &Index{rng: r, keys: keys}
	x.read, err = x.walk(ctx, b, func(e *kv.BackupEntry, f Facts) error {
		f.Unfit = !fits(&e.Item)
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
	return x.keys.Each(space, func(key string, value []byte) error {
		var record T
		if _, err := binary.Decode(value, binary.BigEndian, &record); err != nil {
			return err
		}
		return visit(key, record)
	})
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
