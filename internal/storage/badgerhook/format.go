package badgerhook

import "encoding/binary"

// The keys that Badger stores for itself.
const (
	// OwnPrefix begins all of them.
	OwnPrefix = "!badger!"
	// HeadKey has the ValuePointer after which a replay begins.
	HeadKey = "!badger!head"
	// MovePrefix precedes the key under which Badger finds a value that its own collection has moved to another
	// value-log file. Only Raft logs of older versions have such keys.
	MovePrefix = "!badger!move"
)

// The bits in the Meta of a value.
const (
	DeletedBit = 1 // the entry is a deletion
	PointerBit = 2 // the value is a ValuePointer
)

// ValuePointer is the place of an entry in the value log. It mirrors Badger's ValuePointer.
type ValuePointer struct{ Fid, Len, Offset uint32 }

// DecodePointer decodes the stored form of a ValuePointer.
func DecodePointer(stored []byte) (p ValuePointer, err error) {
	_, err = binary.Decode(stored, binary.NativeEndian, &p)
	return p, err
}

// Before reports whether p was written before q.
func (p ValuePointer) Before(q ValuePointer) bool {
	return p.Fid < q.Fid || p.Fid == q.Fid && p.Offset < q.Offset
}
