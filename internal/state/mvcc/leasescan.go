package mvcc

import (
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/internal/state/codec"
	"github.com/settkv/sett/kv"
)

// leaseRange returns the scan of the lease ids from first to last in a keyspace. Ids sort as unsigned numbers.
func (d DataSet) leaseRange(space byte, first, last kv.LeaseID) engine.ScanOptions {
	start, end := codec.Encoder{Buf: d.key(space, 8)}, codec.Encoder{Buf: d.key(space, 8)}
	start.Lease(first)
	end.Lease(last + 1)
	if last == LastLease {
		end.Buf = d.end(space)
	}
	return engine.ScanOptions{Start: start.Buf, End: end.Buf, KeysOnly: space == spaceAttached}
}

// LastLease is the id that sorts last: all its bits are set.
const LastLease kv.LeaseID = -1

// EachLease calls fn with each lease whose id is greater than after, in unsigned order, until fn returns false.
func (im *Image) EachLease(after kv.LeaseID, fn func(kv.LeaseID, *Lease) bool) error {
	if after == LastLease {
		return nil
	}
	it := im.Reader.Scan(im.State.Set.leaseRange(SpaceLeases, after+1, LastLease))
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

// EachAttached calls fn with the keys of a lease, in order.
func (im *Image) EachAttached(id kv.LeaseID, fn func(key string) error) error {
	return im.EachAttachedTo(id, id, func(_ kv.LeaseID, key string) error { return fn(key) })
}

// EachAttachedTo calls fn with the keys of the leases from first to last, in order.
func (im *Image) EachAttachedTo(first, last kv.LeaseID, fn func(id kv.LeaseID, key string) error) error {
	it := im.Reader.Scan(im.State.Set.leaseRange(spaceAttached, first, last))
	defer it.Close()
	for it.Next() {
		id, key, err := splitLease(it.Key())
		if err == nil {
			err = fn(id, string(key))
		}
		if err != nil {
			return err
		}
	}
	return it.Err()
}

// DescribeLease adds the time to live and the owner of its key's lease to e. The lease table has no history, so a lease that
// has ended since the backup's revision gets the shortest time, and no owner.
func (im *Image) DescribeLease(e *kv.BackupEntry) error {
	if e.Item.Lease == 0 {
		return nil
	}
	l, err := im.State.Set.Lease(im.Reader, e.Item.Lease)
	e.LeaseTTL = kv.MinLeaseTTL
	if l != nil {
		e.LeaseTTL, e.LeaseOwner = time.Duration(l.TTL)*time.Millisecond, l.Owner
	}
	return err
}
