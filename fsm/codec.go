package fsm

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"github.com/settkv/sett/kv"
)

// The entry format. A Raft entry is
//
//	version byte, kind byte, stamp uvarint, origin (8 bytes), body
//
// where stamp is the leader's cluster time in milliseconds (0: no stamp) and origin names the process that proposed
// the entry. Numbers are unsigned varints unless said otherwise; byte strings are length-prefixed.
const (
	entryVersion = 2

	entryBatch = 1 // body: count, then count length-prefixed commands
	entryChunk = 2 // body: id (8 bytes), sequence number, last byte, data
)

var errMalformed = errors.New("malformed")

// encoder appends the primitive types of the formats to a buffer.
type encoder struct{ b []byte }

func (e *encoder) byte(v byte) { e.b = append(e.b, v) }
func (e *encoder) uvarint(numbers ...uint64) {
	for _, n := range numbers {
		e.b = binary.AppendUvarint(e.b, n)
	}
}
func (e *encoder) varint(v int64) { e.b = binary.AppendVarint(e.b, v) }
func (e *encoder) bytes(v []byte) {
	e.uvarint(uint64(len(v)))
	e.b = append(e.b, v...)
}
func (e *encoder) string(v string) {
	e.uvarint(uint64(len(v)))
	e.b = append(e.b, v...)
}
func (e *encoder) bool(v bool) { e.flags(v) }

// flags appends a byte of flags and returns it. Bit i is set if on[i] is true, so the order is that of the constants.
func (e *encoder) flags(on ...bool) byte {
	flags := packFlags(on...)
	e.byte(flags)
	return flags
}

func packFlags(on ...bool) (flags byte) {
	for i, set := range on {
		if set {
			flags |= 1 << i
		}
	}
	return flags
}

// decoder reads the types that encoder writes. After the first failure, err is set and later reads return zero values.
type decoder struct {
	b []byte
	// more is the input after b, if that has several parts. The decoder modifies the list, but not the parts.
	more [][]byte
	err  error
}

// left returns the number of unread bytes.
func (d *decoder) left() int {
	n := len(d.b)
	for _, part := range d.more {
		n += len(part)
	}
	return n
}

// has reports whether n bytes are left, and makes sure that b contains them.
func (d *decoder) has(n uint64) bool { return n <= uint64(len(d.b)) || d.join(n) }

// join is the slow path of has. It copies the n bytes only if they span several parts.
func (d *decoder) join(n uint64) bool {
	if n > uint64(d.left()) {
		return false
	}
	for len(d.b) == 0 {
		d.b, d.more = d.more[0], d.more[1:]
	}
	if n <= uint64(len(d.b)) {
		return true
	}
	d.b = append(make([]byte, 0, n), d.b...)
	for len(d.b) < int(n) {
		part := d.more[0]
		take := min(len(part), int(n)-len(d.b))
		d.b, d.more[0] = append(d.b, part[:take]...), part[take:]
		if take == len(part) {
			d.more = d.more[1:]
		}
	}
	return true
}

func (d *decoder) fail() { d.failWith(errMalformed) }

// failWith drops the unread input and keeps the first error. Checks of a whole body may pass nil.
func (d *decoder) failWith(err error) { d.b, d.more, d.err = nil, nil, cmp.Or(d.err, err) }

func (d *decoder) byte() byte {
	if !d.has(1) {
		d.fail()
		return 0
	}
	v := d.b[0]
	d.b = d.b[1:]
	return v
}

func (d *decoder) uvarint() uint64 {
	v, n := binary.Uvarint(d.b)
	for n == 0 && d.has(uint64(len(d.b))+1) {
		v, n = binary.Uvarint(d.b)
	}
	if n <= 0 {
		d.fail()
		return 0
	}
	d.b = d.b[n:]
	return v
}

// uint64 reads 8 bytes, big-endian.
func (d *decoder) uint64() uint64 {
	var b [8]byte
	d.hash(b[:])
	return binary.BigEndian.Uint64(b[:])
}

// hash fills h.
func (d *decoder) hash(h []byte) {
	if !d.has(uint64(len(h))) {
		d.fail()
		return
	}
	d.b = d.b[copy(h, d.b):]
}

func (d *decoder) varint() int64 {
	v := d.uvarint()
	return int64(v>>1) ^ -int64(v&1) // the zigzag encoding of binary.AppendVarint
}

// bytes reads a length-prefixed byte string. The result is a slice of the input.
func (d *decoder) bytes() []byte {
	n := d.uvarint()
	if !d.has(n) {
		d.fail()
		return nil
	}
	v := d.b[:n:n]
	d.b = d.b[n:]
	return v
}

func (d *decoder) string() string { return string(d.bytes()) }

// shared is like string, but the result shares the memory of the input, which must never change.
func (d *decoder) shared() string {
	v := d.bytes()
	return unsafe.String(unsafe.SliceData(v), len(v))
}

func (d *decoder) bool() bool {
	v := d.byte()
	if v > 1 {
		d.fail()
	}
	return v == 1
}

// count reads the number of elements that follow, each of at least minBytes. It fails if the input is too short for
// them, so that a malicious count cannot cause a large allocation.
func (d *decoder) count(minBytes int) int {
	n := d.uvarint()
	if n > uint64(d.left()/minBytes) {
		d.fail()
		return 0
	}
	return int(n)
}

// version reads the version byte of a format. Any version other than want fails with kv.ErrUnknownVersion.
func (d *decoder) version(want byte) {
	if v := d.byte(); d.err == nil && v != want {
		d.failWith(fmt.Errorf("format version %d: %w", v, kv.ErrUnknownVersion))
	}
}

// flags reads a byte of flags. A flag outside of known fails with kv.ErrUnknownVersion.
func (d *decoder) flags(known byte) byte {
	flags := d.byte()
	if flags&^known != 0 {
		d.failWith(fmt.Errorf("flags %#x: %w", flags, kv.ErrUnknownVersion))
	}
	return flags
}

func (d *decoder) revision() kv.Revision { return kv.Revision(d.uvarint()) }

// rest returns all unread bytes as a string.
func (d *decoder) rest() (s string) {
	s, d.b = string(d.b), nil
	return s
}

// fromJSON decodes all unread bytes.
func fromJSON[T any](d *decoder) (v T) {
	d.err, d.b = cmp.Or(d.err, decodeJSON(d.b, &v)), nil
	return v
}

// end returns the first failure, or an error if bytes are left over.
func (d *decoder) end() error {
	if d.err == nil && d.left() != 0 {
		return fmt.Errorf("%w: %d bytes left over", errMalformed, d.left())
	}
	return d.err
}

// entry is a decoded Raft entry.
type entry struct {
	kind   byte
	stamp  uint64
	origin uint64

	commands [][]byte // batch

	chunkID   uint64 // chunk
	chunkSeq  uint64
	chunkLast bool
	chunk     []byte
}

func beginEntry(kind byte, stamp, origin uint64, size int) encoder {
	b := binary.AppendUvarint(append(make([]byte, 0, size), entryVersion, kind), stamp)
	return encoder{binary.BigEndian.AppendUint64(b, origin)}
}

func encodeBatch(stamp, origin uint64, cmds [][]byte) []byte {
	size := 24
	for _, c := range cmds {
		size += len(c) + binary.MaxVarintLen32
	}
	e := beginEntry(entryBatch, stamp, origin, size)
	e.uvarint(uint64(len(cmds)))
	for _, c := range cmds {
		e.bytes(c)
	}
	return e.b
}

// encodeChunk encodes an entry with one chunk of a big command. The chunk fields of en describe it.
func encodeChunk(en entry) []byte {
	e := beginEntry(entryChunk, en.stamp, en.origin, len(en.chunk)+40)
	e.b = binary.BigEndian.AppendUint64(e.b, en.chunkID)
	e.uvarint(en.chunkSeq)
	e.bool(en.chunkLast)
	e.bytes(en.chunk)
	return e.b
}

func decodeEntry(b []byte) (entry, error) {
	d := decoder{b: b}
	if len(b) > 0 && b[0] == 1 {
		return entry{}, errors.New("the entry has format 1, which an earlier version of sett wrote: run sett node upgrade on the data directory")
	}
	d.version(entryVersion)
	en := entry{kind: d.byte(), stamp: d.uvarint(), origin: d.uint64()}
	switch en.kind {
	case entryBatch:
		n := d.count(1)
		en.commands = make([][]byte, 0, n)
		for range n {
			en.commands = append(en.commands, d.bytes())
		}
	case entryChunk:
		en.chunkID, en.chunkSeq, en.chunkLast, en.chunk = d.uint64(), d.uvarint(), d.bool(), d.bytes()
	default:
		d.fail()
	}
	if err := d.end(); err != nil {
		return entry{}, fmt.Errorf("decode entry: %w", err)
	}
	return en, nil
}
