package codec

import (
	"encoding/binary"

	"github.com/settkv/sett/kv"
)

// Encoder appends the primitive types of the formats to a buffer.
type Encoder struct{ Buf []byte }

// Byte appends one byte.
func (e *Encoder) Byte(v byte) { e.Buf = append(e.Buf, v) }

// Uvarint appends unsigned varints.
func (e *Encoder) Uvarint(numbers ...uint64) {
	for _, n := range numbers {
		e.Buf = binary.AppendUvarint(e.Buf, n)
	}
}

// Varint appends a signed varint.
func (e *Encoder) Varint(v int64) { e.Buf = binary.AppendVarint(e.Buf, v) }

// Bytes appends the length of v, and v.
func (e *Encoder) Bytes(v []byte) {
	e.Uvarint(uint64(len(v)))
	e.Buf = append(e.Buf, v...)
}

// Text is like Bytes.
func (e *Encoder) Text(v string) {
	e.Uvarint(uint64(len(v)))
	e.Buf = append(e.Buf, v...)
}

// Bool appends a byte that is 0 or 1.
func (e *Encoder) Bool(v bool) { e.Flags(v) }

// Flags appends a byte of flags and returns it. Bit i is set if on[i] is true, so the order is that of the constants.
func (e *Encoder) Flags(on ...bool) byte {
	flags := PackFlags(on...)
	e.Byte(flags)
	return flags
}

// Lease appends the id of a lease in 8 bytes, big-endian.
func (e *Encoder) Lease(id kv.LeaseID) { e.Buf = binary.BigEndian.AppendUint64(e.Buf, uint64(id)) }

// PackFlags returns the byte that Encoder.Flags appends.
func PackFlags(on ...bool) (flags byte) {
	for i, set := range on {
		if set {
			flags |= 1 << i
		}
	}
	return flags
}
