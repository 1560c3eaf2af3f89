package codec

import (
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/bits"
	"unsafe"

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

// ErrMalformed means that the input does not have the format.
var ErrMalformed = errors.New("malformed")

// Decoder reads the types that Encoder writes. After the first failure, Err is set and later reads return zero values.
type Decoder struct {
	Buf []byte
	// More is the input after Buf, if that has several parts. The decoder modifies the list, but not the parts.
	More [][]byte
	Err  error
}

// left returns the number of unread bytes.
func (d *Decoder) left() int {
	n := len(d.Buf)
	for _, part := range d.More {
		n += len(part)
	}
	return n
}

// has reports whether n bytes are left, and makes sure that Buf contains them.
func (d *Decoder) has(n uint64) bool { return n <= uint64(len(d.Buf)) || d.join(n) }

// join is the slow path of has. It copies the n bytes only if they span several parts.
func (d *Decoder) join(n uint64) bool {
	if n > uint64(d.left()) {
		return false
	}
	for len(d.Buf) == 0 {
		d.Buf, d.More = d.More[0], d.More[1:]
	}
	if n <= uint64(len(d.Buf)) {
		return true
	}
	d.Buf = append(make([]byte, 0, n), d.Buf...)
	for len(d.Buf) < int(n) {
		part := d.More[0]
		take := min(len(part), int(n)-len(d.Buf))
		d.Buf, d.More[0] = append(d.Buf, part[:take]...), part[take:]
		if take == len(part) {
			d.More = d.More[1:]
		}
	}
	return true
}

// Fail fails with ErrMalformed.
func (d *Decoder) Fail() { d.FailWith(ErrMalformed) }

// FailIf fails with ErrMalformed if malformed is true.
func (d *Decoder) FailIf(malformed bool) {
	if malformed {
		d.Fail()
	}
}

// FailWith drops the unread input and keeps the first error. Checks of a whole body may pass nil.
func (d *Decoder) FailWith(err error) { d.Buf, d.More, d.Err = nil, nil, cmp.Or(d.Err, err) }

// Byte reads one byte.
func (d *Decoder) Byte() byte {
	if !d.has(1) {
		d.Fail()
		return 0
	}
	v := d.Buf[0]
	d.Buf = d.Buf[1:]
	return v
}

// Uvarint reads an unsigned varint.
func (d *Decoder) Uvarint() uint64 {
	v, n := binary.Uvarint(d.Buf)
	for n == 0 && d.has(uint64(len(d.Buf))+1) {
		v, n = binary.Uvarint(d.Buf)
	}
	if n <= 0 {
		d.Fail()
		return 0
	}
	d.Buf = d.Buf[n:]
	return v
}

// Uint64 reads 8 bytes, big-endian.
func (d *Decoder) Uint64() uint64 {
	var b [8]byte
	d.Hash(b[:])
	return binary.BigEndian.Uint64(b[:])
}

// Little64 reads 8 bytes, little-endian.
func (d *Decoder) Little64() uint64 { return bits.ReverseBytes64(d.Uint64()) }

// Little32 reads 4 bytes, little-endian.
func (d *Decoder) Little32() uint32 {
	var b [4]byte
	d.Hash(b[:])
	return binary.LittleEndian.Uint32(b[:])
}

// Hash fills h.
func (d *Decoder) Hash(h []byte) { copy(h, d.Take(uint64(len(h)))) }

// Varint reads a signed varint.
func (d *Decoder) Varint() int64 {
	v := d.Uvarint()
	return int64(v>>1) ^ -int64(v&1) // the zigzag encoding of binary.AppendVarint
}

// Bytes reads a length-prefixed byte string. The result is a slice of the input.
func (d *Decoder) Bytes() []byte { return d.Take(d.Uvarint()) }

// Bytes32 is like Bytes, for a length that is a Little32.
func (d *Decoder) Bytes32() []byte { return d.Take(uint64(d.Little32())) }

// Take reads n bytes. The result is a slice of the input.
func (d *Decoder) Take(n uint64) []byte {
	if !d.has(n) {
		d.Fail()
		return nil
	}
	v := d.Buf[:n:n]
	d.Buf = d.Buf[n:]
	return v
}

// Text reads a copy of a length-prefixed byte string.
func (d *Decoder) Text() string { return string(d.Bytes()) }

// SharedText is like Text, but the result shares the memory of the input, which must never change.
func (d *Decoder) SharedText() string {
	v := d.Bytes()
	return unsafe.String(unsafe.SliceData(v), len(v))
}

// Bool reads a byte that is 0 or 1.
func (d *Decoder) Bool() bool {
	v := d.Byte()
	d.FailIf(v > 1)
	return v == 1
}

// Count reads the number of elements that follow, each of at least minBytes. It fails if the input is too short for
// them, so that a malicious count cannot cause a large allocation.
func (d *Decoder) Count(minBytes int) int {
	n := d.Uvarint()
	if n > uint64(d.left()/minBytes) {
		d.Fail()
		return 0
	}
	return int(n)
}

// Version reads the version byte of a format. Any version other than want fails with kv.ErrUnknownVersion.
func (d *Decoder) Version(want byte) {
	if v := d.Byte(); d.Err == nil && v != want {
		d.FailWith(fmt.Errorf("format version %d: %w", v, kv.ErrUnknownVersion))
	}
}

// Flags reads a byte of flags. A flag outside of known fails with kv.ErrUnknownVersion.
func (d *Decoder) Flags(known byte) byte {
	flags := d.Byte()
	if flags&^known != 0 {
		d.FailWith(fmt.Errorf("flags %#x: %w", flags, kv.ErrUnknownVersion))
	}
	return flags
}

// Revision reads a revision, an unsigned varint.
func (d *Decoder) Revision() kv.Revision { return kv.Revision(d.Uvarint()) }

// Rest returns all unread bytes as a string.
func (d *Decoder) Rest() (s string) {
	s, d.Buf = string(d.Buf), nil
	return s
}

// End returns the first failure, or an error if bytes are left over.
func (d *Decoder) End() error {
	if d.Err == nil && d.left() != 0 {
		return fmt.Errorf("%w: %d bytes left over", ErrMalformed, d.left())
	}
	return d.Err
}

// Lease reads the id of a lease.
func (d *Decoder) Lease() kv.LeaseID { return kv.LeaseID(d.Uint64()) }

// Corrupt returns the error for data on disk that cannot be read, nil if cause is nil. Data of a newer version is not corrupt.
func Corrupt(cause error, format string, args ...any) error {
	if cause == nil {
		return nil
	}
	if errors.Is(cause, kv.ErrUnknownVersion) {
		return fmt.Errorf(format+": %w", append(args, cause)...)
	}
	e := kv.Errorf(kv.CodeCorruption, format, args...)
	e.Err = cause
	return e
}

// EncodeJSON encodes a value whose fields all have JSON names.
func EncodeJSON(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(fmt.Sprintf("encode %T: %v", v, err)) // only our own plain structs come here
	}
	return b
}

// DecodeJSON decodes the output of EncodeJSON. A field that this version does not know is an error, because a node that
// ignored it would diverge from the others.
func DecodeJSON(b []byte, v any) error {
	err := kv.UnmarshalStrict(b, v)
	if err != nil && json.Valid(b) {
		return fmt.Errorf("%w: %w", kv.ErrUnknownVersion, err)
	}
	return err
}

// FromJSON decodes all unread bytes.
func FromJSON[T any](d *Decoder) (v T) {
	d.Err, d.Buf = cmp.Or(d.Err, DecodeJSON(d.Buf, &v)), nil
	return v
}
