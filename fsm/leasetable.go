package fsm

import (
	"encoding/binary"
	"time"

	"github.com/settkv/sett/engine"
	"github.com/settkv/sett/kv"
)

const (
	leaseVersion = 1
	// leaseLevel is the feature level of leases.
	leaseLevel = secondLevel
	// maxLeases bounds the leases of a data set, because the leader keeps the end of each in memory.
	maxLeases = 1_000_000
	// leaseBytes estimates the size of a lease in the data store.
	leaseBytes = 48
	// maxShortTTL is the longest time to live, in milliseconds, of a lease whose renewals stay in the leader's memory.
	maxShortTTL = uint64(5 * time.Minute / time.Millisecond)
)

// lease is a row of the lease table. The table is not part of the digest: nodes compare digests by revision, and a grant
// takes none.
type lease struct {
	ttl   uint64 // milliseconds
	owner string // the name of a token, or ""
	// final is set if the lease can't be renewed.
	final bool
	// since is the command that granted the lease, or last renewed it through the log. Its term is 0. ends is the cluster
	// time of that command plus ttl.
	since position
	ends  uint64
	// keys and keyBytes are the number and the size of the attached keys.
	keys, keyBytes uint64
}

func (l *lease) short() bool { return l.ttl <= maxShortTTL }

// start gives the lease its full time, by the command at, at the cluster time clock.
func (l *lease) start(at position, clock uint64) {
	l.since, l.ends = position{index: at.index, sub: at.sub}, clock+l.ttl
}

func (l *lease) encode() []byte {
	e := encoder{b: make([]byte, 0, leaseBytes+len(l.owner))}
	e.byte(leaseVersion)
	e.flags(l.final)
	e.uvarint(l.ttl, l.since.index, l.since.sub, l.ends, l.keys, l.keyBytes)
	e.string(l.owner)
	return e.b
}

func decodeLease(b []byte) (*lease, error) {
	d := decoder{b: b}
	d.version(leaseVersion)
	l := &lease{
		final: d.flags(1) != 0, ttl: d.uvarint(), since: position{index: d.uvarint(), sub: d.uvarint()},
		ends: d.uvarint(), keys: d.uvarint(), keyBytes: d.uvarint(), owner: d.string(),
	}
	return l, corrupt(d.end(), "a lease cannot be read")
}

func (e *encoder) lease(id kv.LeaseID) { e.b = binary.BigEndian.AppendUint64(e.b, uint64(id)) }
func (d *decoder) lease() kv.LeaseID   { return kv.LeaseID(d.uint64()) }

func (d dataset) leaseKey(id kv.LeaseID) []byte {
	return binary.BigEndian.AppendUint64(d.key(spaceLeases, 8), uint64(id))
}

// leaseCountKey returns the key of the number of leases. It precedes all leases.
func (d dataset) leaseCountKey() []byte { return d.key(spaceLeases, 0) }

func (d dataset) attachedKey(id kv.LeaseID, key string) []byte {
	return append(binary.BigEndian.AppendUint64(d.key(spaceAttached, 8+len(key)), uint64(id)), key...)
}

// splitLease splits a key of the lease table, or of the index of attached keys.
func splitLease(k []byte) (id kv.LeaseID, key []byte, err error) {
	if _, k = splitKey(k); len(k) < 8 {
		return 0, nil, kv.Errorf(kv.CodeCorruption, "the lease table has a malformed key")
	}
	return kv.LeaseID(binary.BigEndian.Uint64(k)), k[8:], nil
}

// lease returns a stored lease, nil if there is none.
func (d dataset) lease(r *engine.Reader, id kv.LeaseID) (*lease, error) {
	v, found, err := r.Get(d.leaseKey(id))
	if err != nil || !found {
		return nil, err
	}
	return decodeLease(v)
}

// leaseCount returns the number of stored leases.
func (d dataset) leaseCount(r *engine.Reader) (uint64, error) {
	v, found, err := r.Get(d.leaseCountKey())
	if err != nil || !found {
		return 0, err
	}
	dec := decoder{b: v}
	n := dec.uvarint()
	return n, corrupt(dec.end(), "the number of leases cannot be read")
}

// leaseOf returns the lease of a record, which may be nil.
func leaseOf(r *record) kv.LeaseID {
	if r == nil {
		return 0
	}
	return r.lease
}

// indexLease updates the index of attached keys for a key whose stored record old becomes cur. Either may be nil.
func (d dataset) indexLease(w *engine.Writer, key string, old, cur *record) {
	was, is := leaseOf(old), leaseOf(cur)
	if was != is && was != 0 {
		w.Delete(d.attachedKey(was, key))
	}
	if was != is && is != 0 {
		w.Set(d.attachedKey(is, key), nil)
	}
}

// leaseTable is the lease table of a data set as r reads it, overlaid with the changes for one commit.
type leaseTable struct {
	r     *engine.Reader
	set   dataset
	slots map[kv.LeaseID]*leaseSlot
	// stored is the number of leases that r reads; it is valid if counted is set. added is negative if more have ended.
	stored  uint64
	counted bool
	added   int64
}

// leaseSlot is a lease that commands have read or changed.
type leaseSlot struct {
	cur      *lease   // nil if there is no such lease
	attached []string // keys that the stored index may lack
	dirty    bool
	started  bool // a command has granted or renewed it
}

func (t *leaseTable) slot(id kv.LeaseID) (*leaseSlot, error) {
	if s := t.slots[id]; s != nil {
		return s, nil
	}
	l, err := t.set.lease(t.r, id)
	if err != nil {
		return nil, err
	}
	if t.slots == nil {
		t.slots = map[kv.LeaseID]*leaseSlot{}
	}
	s := &leaseSlot{cur: l}
	t.slots[id] = s
	return s, nil
}

// size returns the number of leases.
func (t *leaseTable) size() (n uint64, err error) {
	if !t.counted {
		t.stored, err = t.set.leaseCount(t.r)
		t.counted = err == nil
	}
	return t.stored + uint64(t.added), err
}

// replace makes l the lease of s. nil removes it.
func (t *leaseTable) replace(s *leaseSlot, l *lease) {
	if s.cur != nil {
		t.added--
	}
	if l != nil {
		t.added++
	}
	s.cur, s.dirty, s.started = l, true, true
}

// count moves a key from the lease of its record old to that of cur. Either may be nil. The leases must exist.
func (t *leaseTable) count(key string, old, cur *record) error {
	was, is := leaseOf(old), leaseOf(cur)
	for _, id := range [...]kv.LeaseID{was, is} {
		if id == 0 || was == is {
			continue
		}
		s, err := t.slot(id)
		if err != nil {
			return err
		}
		if s.cur == nil {
			return kv.Errorf(kv.CodeCorruption, "a key has the lease %s, which is missing in the lease table", id)
		}
		s.dirty = true
		if id == is {
			s.cur.keys, s.cur.keyBytes = s.cur.keys+1, s.cur.keyBytes+uint64(len(key))
			s.attached = append(s.attached, key)
		} else {
			s.cur.keys, s.cur.keyBytes = s.cur.keys-1, s.cur.keyBytes-uint64(len(key))
		}
	}
	return nil
}

// write adds the changed leases to w. It returns by how much they enlarge the store, modulo 2^64.
func (t *leaseTable) write(w *engine.Writer) (live uint64, err error) {
	for id, s := range t.slots {
		switch {
		case !s.dirty:
		case s.cur == nil:
			w.Delete(t.set.leaseKey(id))
		default:
			w.Set(t.set.leaseKey(id), s.cur.encode())
		}
	}
	if t.added == 0 {
		return 0, nil
	}
	n, err := t.size()
	if n == 0 {
		w.Delete(t.set.leaseCountKey())
	} else {
		w.Set(t.set.leaseCountKey(), binary.AppendUvarint(nil, n))
	}
	return uint64(t.added) * leaseBytes, err
}
