package framing

import "encoding/binary"

// Decoder consumes the fields of a header or a value. After a malformed field, Bad is set and all further fields are
// zero, so the caller checks only once, at the end.
type Decoder struct {
	Rest []byte // the input that is not consumed yet
	Bad  bool
}

// Take returns the next n bytes without copying them.
func (d *Decoder) Take(n uint64) []byte {
	if d.Bad = d.Bad || n > uint64(len(d.Rest)); d.Bad {
		return nil
	}
	field := d.Rest[:n:n]
	d.Rest = d.Rest[n:]
	return field
}

// Byte returns the next byte.
func (d *Decoder) Byte() byte { return d.fixed(1)[0] }

// Uint32 returns the next 4 bytes as a little-endian number.
func (d *Decoder) Uint32() uint32 { return binary.LittleEndian.Uint32(d.fixed(4)) }

// Uint64 returns the next 8 bytes as a little-endian number.
func (d *Decoder) Uint64() uint64 { return binary.LittleEndian.Uint64(d.fixed(8)) }

// fixed is Take for a number. It returns zeros for a malformed one.
func (d *Decoder) fixed(n uint64) []byte {
	field := d.Take(n)
	if d.Bad {
		return make([]byte, n)
	}
	return field
}

// Uvarint returns the next varint.
func (d *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(d.Rest)
	if d.Bad = d.Bad || n <= 0; d.Bad {
		return 0
	}
	d.Rest = d.Rest[n:]
	return v
}

// Bytes returns the next length-prefixed field without copying it.
func (d *Decoder) Bytes() []byte { return d.Take(d.Uvarint()) }

// Bytes32 is like Bytes, for a field whose length is a Uint32.
func (d *Decoder) Bytes32() []byte { return d.Take(uint64(d.Uint32())) }
