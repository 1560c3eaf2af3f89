package results

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/settkv/sett/fsm/command"
	"github.com/settkv/sett/fsm/mvcc"
	"github.com/settkv/sett/internal/codec"
	"github.com/settkv/sett/kv"
)

const (
	// Window is the longest time that a command with an idempotency key may take from the request to its
	// application, in cluster milliseconds. It equals the longest time of a request.
	Window = uint64(kv.OnceWindow / time.Millisecond)
	// Keep is how long a result is stored. A retry may arrive at the end of the promised time and take another Window.
	// It must still find the stored result, or it would be applied a second time.
	Keep = 2*Window + 10_000
	// overheadBytes is the size that a record counts for in addition to its body.
	overheadBytes = 96

	// The versions of a record. A record with an owner or a sequence needs the third feature level.
	plainVersion = 2
	ownedVersion = 3
)

// Record is the result of a command with an idempotency key, or the results of a sequence.
type Record struct {
	Request  command.Hash
	Decided  uint64 // cluster milliseconds
	Size     uint64 // of the body, in bytes
	Body     []byte // an encoded Result or sequence; nil if it lies in pieces that were not read, or if open is set
	Owner    string // the name of the token whose share the record counts for, or ""
	Sequence bool

	open *sequence // the decoded body
}

// live reports whether o, which may be nil, has not expired.
func (o *Record) live(clock uint64) bool { return o != nil && o.Decided+Keep > clock }

// pieces returns the number of pieces of the body, 0 if the body is in the record itself.
func (o *Record) pieces() uint32 {
	if o == nil || o.Size <= mvcc.PieceBytes {
		return 0
	}
	return mvcc.PiecesOf(o.Size)
}

// Encode returns the stored form of o.
func (o *Record) Encode() []byte {
	e := codec.Encoder{Buf: make([]byte, 0, 48+len(o.Owner)+min(len(o.Body), mvcc.PieceBytes))}
	if o.Owner == "" && !o.Sequence {
		e.Byte(plainVersion)
	} else {
		e.Byte(ownedVersion)
		e.Text(o.Owner)
		e.Bool(o.Sequence)
	}
	e.Buf = append(e.Buf, o.Request[:]...)
	e.Uvarint(o.Decided, o.Size)
	if o.pieces() == 0 {
		e.Buf = append(e.Buf, o.Body...)
	}
	return e.Buf
}

// Decode is the inverse of Encode.
func Decode(b []byte) (*Record, error) {
	d, o := codec.Decoder{Buf: b}, &Record{}
	if len(b) > 0 && b[0] == plainVersion {
		d.Byte()
	} else {
		d.Version(ownedVersion)
		o.Owner, o.Sequence = d.Text(), d.Bool()
	}
	o.Request, o.Decided, o.Size = command.DecodeHash(&d), d.Uvarint(), d.Uvarint()
	if o.pieces() == 0 {
		o.Body, d.Buf = d.Buf, nil
		d.FailIf(uint64(len(o.Body)) != o.Size)
	}
	return o, d.End()
}

// Key returns the key of a record in the data store.
func Key(h command.Hash) []byte { return append([]byte{mvcc.SpaceResults}, h[:]...) }

// PieceKey returns the key of a piece of a record's body.
func PieceKey(h command.Hash, i uint32) []byte { return binary.BigEndian.AppendUint32(Key(h), i) }

// sequence has the results of the numbers from floor on, in the order of the numbers. Its encoding has fields of fixed size, so
// that its size is known without encoding it: the floor, and for each entry the number, the request, the result's length and the result.
type sequence struct {
	floor   uint32
	entries []entry
}

type entry struct {
	number  uint32
	request uint64 // the first bytes of the request's hash
	result  []byte // empty if the result has a record of its own
}

const (
	floorBytes = 4
	entryBytes = 4 + 8 + 1
)

// find returns the index that the entry of a number has, or would have.
func (q *sequence) find(number uint32) (i int, found bool) {
	return slices.BinarySearchFunc(q.entries, number, func(e entry, n uint32) int { return cmp.Compare(e.number, n) })
}

func (q *sequence) append(b []byte) []byte {
	b = binary.BigEndian.AppendUint32(b, q.floor)
	for _, e := range q.entries {
		b = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(b, e.number), e.request)
		b = append(append(b, byte(len(e.result))), e.result...)
	}
	return b
}

func decodeSequence(b []byte) (*sequence, error) {
	if len(b) < floorBytes {
		return nil, codec.ErrMalformed
	}
	q := &sequence{floor: binary.BigEndian.Uint32(b), entries: make([]entry, 0, len(b)/entryBytes)}
	for b = b[floorBytes:]; len(b) > 0; {
		if len(b) < entryBytes || len(b) < entryBytes+int(b[entryBytes-1]) {
			return nil, codec.ErrMalformed
		}
		end := entryBytes + int(b[entryBytes-1])
		q.entries = append(q.entries, entry{binary.BigEndian.Uint32(b), binary.BigEndian.Uint64(b[4:]), b[entryBytes:end]})
		b = b[end:]
	}
	return q, nil
}

// Describe returns a description for people of an entry of the data store. It returns "" unless the entry is of this package.
func Describe(k, v []byte) (string, error) {
	switch name := k[1:]; {
	case k[0] == mvcc.SpaceResults && len(name) == command.HashBytes:
		o, err := Decode(v)
		text := fmt.Sprintf("stored result of %x: request %x, decided %d, %d bytes", name, o.Request, o.Decided, o.Size)
		if o.Sequence {
			text = fmt.Sprintf("stored results of the sequence %x: decided %d, %d bytes", name, o.Decided, o.Size)
		}
		return text, err
	case k[0] == mvcc.SpaceResults && len(name) == command.HashBytes+4:
		return fmt.Sprintf("piece %d of the stored result of %x: %d bytes", binary.BigEndian.Uint32(name[command.HashBytes:]), name[:command.HashBytes], len(v)), nil
	case k[0] == mvcc.SpaceResultTimes:
		ms, hash, err := mvcc.SplitTime(name)
		return fmt.Sprintf("stored result at %d of %x", ms, hash), err
	case k[0] == mvcc.SpaceResultShares:
		u, err := decodeUsage(v)
		return fmt.Sprintf("stored results of the token %s: %d, %d bytes", name, u.Records, u.Bytes), err
	}
	return "", nil
}
