package etcdreplay

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/settkv/sett/kv"
)

// checksums follows the sum of the hashes of all live keys through the revisions. Compactions don't change that sum.
// The hashes are part of the protocol between nodes.
type checksums struct {
	stored kv.Revision       // the database's revision
	hashes map[uint64]uint64 // of the live items, by the hashes of their keys
	sum    uint64
	marks  map[kv.Revision]uint64
	buf    []byte
}

func newChecksums(stored kv.Revision) checksums {
	return checksums{stored: stored, hashes: map[uint64]uint64{}, marks: map[kv.Revision]uint64{}}
}

func hashOf(b []byte) uint64 {
	sum := sha256.Sum256(b)
	return binary.BigEndian.Uint64(sum[:])
}

func (c *checksums) change(key string, item *mvccpb.KeyValue) {
	id := hashOf([]byte(key))
	c.sum -= c.hashes[id]
	if item == nil {
		delete(c.hashes, id)
		return
	}
	c.buf = append(c.buf[:0], item.Value...)
	for _, n := range []int64{int64(id), item.CreateRevision, item.ModRevision, item.Version, item.Lease} {
		c.buf = binary.BigEndian.AppendUint64(c.buf, uint64(n))
	}
	c.hashes[id] = hashOf(c.buf)
	c.sum += c.hashes[id]
}

// mark records the sum as that of a revision.
func (c *checksums) mark(rev kv.Revision) {
	if rev > c.stored || isLandmark(rev, c.stored) {
		c.marks[rev] = c.sum
	}
}

// isLandmark reports whether rev is among the last 16 multiples of a power of 4 up to end. Members that stopped d
// revisions apart share a landmark less than d revisions before the earlier end.
func isLandmark(rev, end kv.Revision) bool {
	for step := kv.Revision(1); rev <= end && rev%step == 0; step *= 4 {
		if (end-rev)/step < 16 {
			return true
		}
	}
	return false
}

// Checksums returns the checksums of the keys at a few hundred revisions at most, which get denser towards the end.
func (s *Store) Checksums() map[kv.Revision]uint64 {
	marks := maps.Clone(s.sums.marks)
	maps.DeleteFunc(marks, func(rev kv.Revision, _ uint64) bool {
		return !isLandmark(rev, s.Revision) && !isLandmark(rev, s.sums.stored)
	})
	return marks
}

// Checksum covers the revision, the keys, the leases, the users and the roles. It leaves out the hashes of passwords
// and the times of leases, which can differ between sound members.
func (s *Store) Checksum() uint64 {
	sum := s.sums.sum + hashOf(fmt.Appendln(nil, uint64(s.Revision), s.Auth.Enabled))
	for id := range s.Leases {
		sum += hashOf(fmt.Appendf(nil, "lease %d", int64(id)))
	}
	for _, u := range s.Auth.Users {
		sum += hashOf(fmt.Appendf(nil, "user %q %q", u.Name, u.Roles))
	}
	for _, r := range s.Auth.Roles {
		for _, p := range r.KeyPermission {
			sum += hashOf(fmt.Appendf(nil, "role %q %d %q %q", r.Name, p.PermType, p.Key, p.RangeEnd))
		}
	}
	return sum
}
