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
func (d *Decoder) Byte() byte {
	field := d.Take(1)
	if !d.Bad {
		return field[0]
	}
	return 0
}

// Uint64 returns the next 8 bytes as a little-endian number.
func (d *Decoder) Uint64() uint64 {
	field := d.Take(8)
	if !d.Bad {
		return binary.LittleEndian.Uint64(field)
	}
	return 0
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
