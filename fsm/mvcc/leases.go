package mvcc

import (
	"encoding/binary"
	"time"

	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/internal/storage/engine"
	"github.com/settkv/sett/kv"
)

const (
	// LeaseVersion is the version of the format of a Lease.
	LeaseVersion = 1
	// MaxLeases bounds the leases of a data set, because the leader keeps the end of each in memory.
	MaxLeases = 1_000_000
	// LeaseBytes estimates the size of a lease in the data store.
	LeaseBytes = 48
	// MaxShortTTL is the longest time to live, in milliseconds, of a lease whose renewals stay in the leader's memory.
	MaxShortTTL = uint64(5 * time.Minute / time.Millisecond)
)

// Lease is a row of the lease table. The table is not part of the digest: nodes compare digests by revision, and a grant
// takes none.
type Lease struct {
	TTL   uint64 // milliseconds
	Owner string // the name of a token, or ""
	// Final is set if the lease can't be renewed.
	Final bool
	// Since is the command that granted the lease, or last renewed it through the log. Its term is 0. Ends is the cluster
	// time of that command plus TTL.
	Since codec.Position
	Ends  uint64
	// Keys and KeyBytes are the number and the size of the attached keys.
	Keys, KeyBytes uint64
}

// Short reports whether the renewals of the lease stay in the leader's memory.
func (l *Lease) Short() bool { return l.TTL <= MaxShortTTL }

// Start gives the lease its full time, by the command at, at the cluster time clock.
func (l *Lease) Start(at codec.Position, clock uint64) {
	l.Since, l.Ends = codec.Position{Index: at.Index, Sub: at.Sub}, clock+l.TTL
}

// Encode returns the stored form of the lease.
func (l *Lease) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, LeaseBytes+len(l.Owner))}
	e.Byte(LeaseVersion)
	e.Flags(l.Final)
	e.Uvarint(l.TTL, l.Since.Index, l.Since.Sub, l.Ends, l.Keys, l.KeyBytes)
	e.Text(l.Owner)
	return e.Buf
}

func decodeLease(b []byte) (*Lease, error) {
	d := codec.Decoder{Buf: b}
	d.Version(LeaseVersion)
	l := &Lease{
		Final: d.Flags(1) != 0, TTL: d.Uvarint(), Since: codec.Position{Index: d.Uvarint(), Sub: d.Uvarint()},
		Ends: d.Uvarint(), Keys: d.Uvarint(), KeyBytes: d.Uvarint(), Owner: d.Text(),
	}
	return l, codec.Corrupt(d.End(), "a lease cannot be read")
}

// LeaseKey returns the key of a lease in the lease table.
func (d DataSet) LeaseKey(id kv.LeaseID) []byte {
	return binary.BigEndian.AppendUint64(d.key(SpaceLeases, 8), uint64(id))
}

// leaseCountKey returns the key of the number of leases. It precedes all leases.
func (d DataSet) leaseCountKey() []byte { return d.key(SpaceLeases, 0) }

// AttachedKey returns the entry of a key in the index of its lease.
func (d DataSet) AttachedKey(id kv.LeaseID, key string) []byte {
	return append(binary.BigEndian.AppendUint64(d.key(spaceAttached, 8+len(key)), uint64(id)), key...)
}

// splitLease splits a key of the lease table, or of the index of attached keys.
func splitLease(k []byte) (id kv.LeaseID, key []byte, err error) {
	if _, k = SplitKey(k); len(k) < 8 {
		return 0, nil, kv.Errorf(kv.CodeCorruption, "the lease table has a malformed key")
	}
	return kv.LeaseID(binary.BigEndian.Uint64(k)), k[8:], nil
}

// Lease returns a stored lease, nil if there is none.
func (d DataSet) Lease(r *engine.Reader, id kv.LeaseID) (*Lease, error) {
	v, found, err := r.Get(d.LeaseKey(id))
	if err != nil || !found {
		return nil, err
	}
	return decodeLease(v)
}

// LeaseCount returns the number of stored leases.
func (d DataSet) LeaseCount(r *engine.Reader) (uint64, error) {
	v, found, err := r.Get(d.leaseCountKey())
	if err != nil || !found {
		return 0, err
	}
	dec := codec.Decoder{Buf: v}
	n := dec.Uvarint()
	return n, codec.Corrupt(dec.End(), "the number of leases cannot be read")
}

// LeaseOf returns the lease of a record, which may be nil.
func LeaseOf(r *Record) kv.LeaseID {
	if r == nil {
		return 0
	}
	return r.Lease
}

// LeaseTable is the lease table of a data set as Reader reads it, overlaid with the changes for one commit.
type LeaseTable struct {
	Reader *engine.Reader
	Set    DataSet
	Slots  map[kv.LeaseID]*LeaseSlot
	// stored is the number of leases that Reader reads; it is valid if counted is set. Added is negative if more have ended.
	stored  uint64
	counted bool
	Added   int64
}

// LeaseSlot is a lease that commands have read or changed.
type LeaseSlot struct {
	Cur      *Lease   // nil if there is no such lease
	Attached []string // keys that the stored index may lack
	Dirty    bool
	Started  bool // a command has granted or renewed it
}

// Slot returns the slot of a lease, which need not exist.
func (t *LeaseTable) Slot(id kv.LeaseID) (*LeaseSlot, error) {
	if s := t.Slots[id]; s != nil {
		return s, nil
	}
	l, err := t.Set.Lease(t.Reader, id)
	if err != nil {
		return nil, err
	}
	if t.Slots == nil {
		t.Slots = map[kv.LeaseID]*LeaseSlot{}
	}
	s := &LeaseSlot{Cur: l}
	t.Slots[id] = s
	return s, nil
}

// Size returns the number of leases.
func (t *LeaseTable) Size() (n uint64, err error) {
	if !t.counted {
		t.stored, err = t.Set.LeaseCount(t.Reader)
		t.counted = err == nil
	}
	return t.stored + uint64(t.Added), err
}

// Replace makes l the lease of s. nil removes it.
func (t *LeaseTable) Replace(s *LeaseSlot, l *Lease) {
	if s.Cur != nil {
		t.Added--
	}
	if l != nil {
		t.Added++
	}
	s.Cur, s.Dirty, s.Started = l, true, true
}

// Count moves a key from the lease of its record old to that of cur. Either may be nil. The leases must exist.
func (t *LeaseTable) Count(key string, old, cur *Record) error {
	was, is := LeaseOf(old), LeaseOf(cur)
	for _, id := range [...]kv.LeaseID{was, is} {
		if id == 0 || was == is {
			continue
		}
		s, err := t.Slot(id)
		if err != nil {
			return err
		}
		if s.Cur == nil {
			return kv.Errorf(kv.CodeCorruption, "a key has the lease %s, which is missing in the lease table", id)
		}
		s.Dirty = true
		if id == is {
			s.Cur.Keys, s.Cur.KeyBytes = s.Cur.Keys+1, s.Cur.KeyBytes+uint64(len(key))
			s.Attached = append(s.Attached, key)
		} else {
			s.Cur.Keys, s.Cur.KeyBytes = s.Cur.Keys-1, s.Cur.KeyBytes-uint64(len(key))
		}
	}
	return nil
}

// Write adds the changed leases to w. It returns by how much they enlarge the store, modulo 2^64.
func (t *LeaseTable) Write(w *engine.Writer) (live uint64, err error) {
	for id, s := range t.Slots {
		switch {
		case !s.Dirty:
		case s.Cur == nil:
			w.Delete(t.Set.LeaseKey(id))
		default:
			w.Set(t.Set.LeaseKey(id), s.Cur.Encode())
		}
	}
	if t.Added == 0 {
		return 0, nil
	}
	n, err := t.Size()
	if n == 0 {
		w.Delete(t.Set.leaseCountKey())
	} else {
		w.Set(t.Set.leaseCountKey(), binary.AppendUvarint(nil, n))
	}
	return uint64(t.Added) * LeaseBytes, err
}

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
