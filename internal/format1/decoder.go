package format1

import "encoding/binary"

// decoder removes fields from the beginning of b. After a malformed field, bad is set and all fields are zero.
type decoder struct {
	b   []byte
	bad bool
}

func (d *decoder) take(n uint64) []byte {
	if d.bad = d.bad || n > uint64(len(d.b)); d.bad {
		return nil
	}
	field := d.b[:n:n]
	d.b = d.b[n:]
	return field
}

func (d *decoder) byte() byte {
	if field := d.take(1); !d.bad {
		return field[0]
	}
	return 0
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	if d.bad = d.bad || n <= 0; d.bad {
		return 0
	}
	d.b = d.b[n:]
	return v
}

// bytes returns a field that follows its length.
func (d *decoder) bytes() []byte { return d.take(d.uvarint()) }
