package remote

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/jobkey"
)

// ErrChanged says that the second reading of a source differs from the first.
var ErrChanged = errors.New("the source has changed since it was compared")

// Change puts an item, or deletes its key.
type Change struct {
	Item kv.Item
	Kind Kind
	// Seen is the mod revision of the live key at the comparison, or 0 if it was absent.
	Seen kv.Revision
}

// planned is the stored form of a Change.
type planned struct {
	Kind   Kind
	Seen   kv.Revision
	Source Facts
}

// Plan records the change that removes a difference.
func (x *Index) Plan(e *Entry, live *kv.Item, kind Kind) error {
	p := planned{Kind: kind, Source: e.Facts}
	if live != nil {
		p.Seen = live.ModRevision
	}
	return x.keys.Set(spacePlan+e.Key, encode(p))
}

// Planned visits the keys of the planned changes in order.
func (x *Index) Planned(visit func(key string, kind Kind)) error {
	return scan(x, spacePlan, func(key string, p planned) error {
		visit(key, p.Kind)
		return nil
	})
}

// Changes visits the planned changes, the deletes first. A value is valid until the next change. A put can't bring back
// a lease, so a key with a lease gets an expiry instead: the lease's time to live from now.
//
// Only the delays of jobs are deleted last, or a worker could take a job that is yet to be deleted or replaced.
//
// b is the source, read again. Only items that were compared are put. If any entry of the range differs from the first
// reading, Changes ends with ErrChanged.
func (x *Index) Changes(ctx context.Context, b kv.Backup, visit func(Change) error) error {
	if err := x.deletes(false, visit); err != nil {
		return err
	}
	if err := x.puts(ctx, b, visit); err != nil {
		return err
	}
	return x.deletes(true, visit)
}

// deletes visits the planned deletes of the jobs' delays, or all others.
func (x *Index) deletes(ofDelays bool, visit func(Change) error) error {
	return scan(x, spacePlan, func(key string, p planned) error {
		_, directory, _ := jobkey.Split(key)
		if p.Kind != Deleted || (directory == jobkey.Idle) != ofDelays {
			return nil
		}
		return visit(Change{kv.Item{Key: key}, p.Kind, p.Seen})
	})
}

func (x *Index) puts(ctx context.Context, b kv.Backup, visit func(Change) error) error {
	r, err := x.keys.Read()
	if err != nil {
		return err
	}
	defer r.Close()
	read, err := x.walk(ctx, b, func(e *kv.BackupEntry, f Facts) error {
		record, found, err := r.Get([]byte(spacePlan + e.Item.Key))
		if err != nil || !found {
			return err
		}
		var p planned
		_, err = binary.Decode(record, binary.BigEndian, &p)
		if err != nil || p.Kind == Deleted || p.Source != f { // a later file of a chain may change the key again
			return err
		}
		c := Change{e.Item, p.Kind, p.Seen}
		if c.Item.Lease != 0 {
			c.Item.Lease, c.Item.ExpiresAt = 0, time.Now().Add(min(e.LeaseTTL, kv.MaxTTL))
		}
		return visit(c)
	})
	if err == nil && read != x.read {
		return ErrChanged
	}
	return err
}
