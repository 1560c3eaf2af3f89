package fsm

import (
	"cmp"
	"context"
	"math"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

// leaseRange returns the scan of the lease ids from first to last in a keyspace. Ids sort as unsigned numbers.
func (d dataset) leaseRange(space byte, first, last kv.LeaseID) engine.ScanOptions {
	start, end := encoder{d.key(space, 8)}, encoder{d.key(space, 8)}
	start.lease(first)
	end.lease(last + 1)
	if last == lastLease {
		end.b = d.end(space)
	}
	return engine.ScanOptions{Start: start.b, End: end.b, KeysOnly: space == spaceAttached}
}

// lastLease is the id that sorts last: all its bits are set.
const lastLease kv.LeaseID = -1

// eachLease calls fn with each lease whose id is greater than after, in unsigned order, until fn returns false.
func (im *image) eachLease(after kv.LeaseID, fn func(kv.LeaseID, *lease) bool) error {
	if after == lastLease {
		return nil
	}
	it := im.r.Scan(im.state.set.leaseRange(spaceLeases, after+1, lastLease))
	defer it.Close()
	for it.Next() {
		id, _, err := splitLease(it.Key())
		if err != nil {
			return err
		}
		if l, err := decodeLease(it.Value()); err != nil || !fn(id, l) {
			return err
		}
	}
	return it.Err()
}

// eachAttached calls fn with the keys of a lease, in order.
func (im *image) eachAttached(id kv.LeaseID, fn func(key string) error) error {
	o := im.state.set.leaseRange(spaceAttached, id, id)
	it := im.r.Scan(o)
	defer it.Close()
	for it.Next() {
		if err := fn(string(it.Key()[len(o.Start):])); err != nil {
			return err
		}
	}
	return it.Err()
}

// reading calls fn with the newest commit, and returns its revision.
func (f *FSM) reading(fn func(*image) error) (kv.Revision, error) {
	im, err := f.read()
	if err != nil {
		return 0, err
	}
	defer im.close()
	return im.rev, f.failIfCorrupt(fn(im))
}

// HasLeases reports whether the cluster's feature level has leases.
func (f *FSM) HasLeases() bool { return f.pub.Load().level >= leaseLevel }

// LeaseKeys calls fn with the keys of a lease, in order, and returns the revision that it has read.
func (f *FSM) LeaseKeys(id kv.LeaseID, fn func(key string) error) (kv.Revision, error) {
	return f.reading(func(im *image) error { return im.eachAttached(id, fn) })
}

// Leases returns the ids of up to limit leases that the bearer of p may use. The ids are greater than after, in
// unsigned order. The caller must have checked p.
func (f *FSM) Leases(ctx context.Context, p Permit, after kv.LeaseID, limit int) (ids []kv.LeaseID, rev kv.Revision, err error) {
	c := caller{f.Access(), p}
	rev, err = f.reading(func(im *image) error {
		return im.eachLease(after, func(id kv.LeaseID, l *lease) bool {
			if c.owns(l.owner) {
				ids = append(ids, id)
			}
			return len(ids) < limit && ctx.Err() == nil
		})
	})
	if err == nil && ctx.Err() != nil {
		err = &kv.Error{Code: kv.CodeTimeout, Msg: "the leases could not be listed in time; retry with a longer timeout", Err: ctx.Err()}
	}
	return ids, rev, err
}

// LeaseStats describes the leases for metrics.
type LeaseStats struct {
	Leases uint64
	// Renewals counts those that this process has served as leader, and Expiries those that it has applied.
	Renewals, Expiries uint64
}

// LeaseStats returns the current numbers. Leases is 0 while the data store can't be read.
func (f *FSM) LeaseStats() LeaseStats {
	s := LeaseStats{Renewals: f.timer.renewals.Load(), Expiries: f.timer.expiries.Load()}
	_, _ = f.reading(func(im *image) (err error) {
		s.Leases, err = im.state.set.leaseCount(im.r)
		return err
	})
	return s
}

// deleting returns a transaction that deletes the keys of the given leases. It serves to estimate the cost of ending
// them.
func (f *FSM) deleting(ids ...kv.LeaseID) (tx kv.Txn, err error) {
	_, err = f.reading(func(im *image) (err error) {
		for i := 0; i < len(ids) && err == nil; i++ {
			err = im.eachAttached(ids[i], func(key string) error {
				tx.Then = append(tx.Then, kv.Op{Kind: kv.OpDelete, Key: key})
				return nil
			})
		}
		return err
	})
	return tx, err
}

// LeaseCommand describes a client's command about a lease, for its admission.
type LeaseCommand struct {
	// Grants is set if the command creates a lease, and Starts if it grants or renews one.
	Grants, Starts bool
	// Deletes is the transaction that a revocation would run now. Admission uses it to reserve disk space.
	Deletes kv.Txn
}

// LeaseCommand describes cmd. The result is zero for other kinds of command. It fails if cmd is a grant to a token that has
// too many leases.
func (f *FSM) LeaseCommand(cmd []byte) (l LeaseCommand, err error) {
	c, _ := parseCommand(cmd) // an encoder or Check has validated it
	switch c.commandType {
	case &commandTypes[cmdGrant]:
		l.Grants, l.Starts = true, true
		err = f.timer.admit((&decoder{b: c.body}).grant().owner)
	case &commandTypes[cmdRenew]:
		l.Starts = true
	case &commandTypes[cmdRevoke]:
		l.Deletes, err = f.deleting((&decoder{b: c.body}).lease())
	}
	return l, err
}

// verifyLeases compares the leases after an id with the index of attached keys, until it has read about limit bytes. last
// is the last id that it has covered. verifyRecord checks that the index has each key of a lease.
func (im *image) verifyLeases(ctx context.Context, after kv.LeaseID, limit int) (last kv.LeaseID, bytes int, err error) {
	type size struct{ keys, bytes uint64 }
	last = lastLease
	left := map[kv.LeaseID]size{}
	err = im.eachLease(after, func(id kv.LeaseID, l *lease) bool {
		if l.keys != 0 || l.keyBytes != 0 {
			left[id] = size{l.keys, l.keyBytes}
		}
		if bytes += int(min(math.MaxInt32, leaseBytes*(1+l.keys)+l.keyBytes)); bytes >= limit {
			last = id
		}
		return bytes < limit
	})
	if err != nil {
		return last, bytes, err
	}
	it := im.r.Scan(im.state.set.leaseRange(spaceAttached, after+1, last))
	defer it.Close()
	for it.Next() {
		id, key, err := splitLease(it.Key())
		if err != nil {
			return last, bytes, err
		}
		if left[id] = (size{left[id].keys - 1, left[id].bytes - uint64(len(key))}); left[id] == (size{}) {
			delete(left, id)
		}
	}
	if err := cmp.Or(it.Err(), ctx.Err()); err != nil {
		return last, bytes, err
	}
	if len(left) > 0 {
		return last, bytes, kv.Errorf(kv.CodeCorruption, "the index of attached keys does not match %d leases", len(left))
	}
	if last == lastLease {
		err = im.verifyLeaseCount()
	}
	return last, bytes, err
}

// verifyLeaseCount compares the number of leases with the stored one.
func (im *image) verifyLeaseCount() error {
	n := uint64(0)
	want, err := im.state.set.leaseCount(im.r)
	if err = cmp.Or(err, im.eachLease(0, func(kv.LeaseID, *lease) bool { n++; return true })); err == nil && n != want {
		err = kv.Errorf(kv.CodeCorruption, "the lease table has %d leases instead of %d", n, want)
	}
	return err
}
