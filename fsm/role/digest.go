package role

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/settkv/sett/kv"
)

// Two clusters of Sett compare their keys without sending them. Each reads its own keys in order, cuts them into ranges
// of DigestBytes, and hashes each range. Equal data gives equal cuts, so only the hashes cross the link: 256 for 1 GiB.
// The digest in a node's status can't serve, because it leaves out the revisions before a copy.
//
// The sizes and encodings in this file are part of the protocol.
const (
	// DigestBytes is the size at which a range ends. A key counts with digestKeyBytes besides its texts and its value.
	DigestBytes    = 4 << 20
	digestKeyBytes = 256
)

// Digest describes a range of keys.
type Digest struct {
	Sum  []byte
	Keys uint64
	Last string
	// Full is set if the range has reached DigestBytes.
	Full bool
}

// NextDigest reads the next range of b. At the end of b, it has no keys.
func NextDigest(b kv.Backup) (d Digest, err error) {
	h := sha256.New()
	var fields []byte
	for size := 0; !d.Full && b.Next(); d.Full = size >= DigestBytes {
		it := &b.Entry().Item
		fields = fields[:0]
		for _, n := range [...]uint64{
			uint64(len(it.Key)), uint64(len(it.ContentType)), uint64(len(it.Value)), uint64(it.CreateRevision),
			uint64(it.ModRevision), it.Version, uint64(it.Lease), uint64(it.ExpiresAt.UnixMilli()),
		} {
			fields = binary.AppendUvarint(fields, n)
		}
		fields = append(append(fields, it.Key...), it.ContentType...)
		h.Write(fields)
		h.Write(it.Value)
		d.Keys, d.Last = d.Keys+1, it.Key
		size += digestKeyBytes + len(it.Key) + len(it.ContentType) + len(it.Value)
	}
	d.Sum = h.Sum(nil)
	return d, b.Err()
}

// LeaseSum hashes the ID, TTL and Owner of a lease. The sum of these hashes identifies a set of leases.
func LeaseSum(l kv.Lease) uint64 {
	fields := binary.AppendVarint(binary.AppendVarint(nil, int64(l.ID)), l.TTL.Milliseconds())
	sum := sha256.Sum256(append(fields, l.Owner...))
	return binary.LittleEndian.Uint64(sum[:])
}
