package badgerfile

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"google.golang.org/protobuf/encoding/protowire"
)

// ErrTruncated is matched by the error for a file that ends inside a frame. Only a Writer marks the last frame,
// so a file of Badger that ends between two frames looks complete.
var ErrTruncated = errors.New("the backup of Badger is truncated")

const (
	frameLengthBytes = 8
	// maxFrameLength is above Badger's largest frame, which has about 100 MiB and one value of up to 2 GiB.
	maxFrameLength = 4 << 30
	// maxKeyLength is above Badger's limit of 65,000 bytes.
	maxKeyLength = 1 << 16
	// maxEmptyFrames in a row fill a disk sector. So many zeros are a hole that a crash has left.
	maxEmptyFrames = 64
)

// The fields of Badger's pb.KVList and pb.KV. The others, such as the id of a stream, don't affect the data.
const (
	numberRecord = 1

	numberKey        = 1
	numberValue      = 2
	numberUserMeta   = 3
	numberVersion    = 4
	numberExpiresAt  = 5
	numberMeta       = 6
	numberStreamDone = 11
)

// The bits of a record's meta field.
const (
	deletedBit = 1 << 0
	loggedBit  = 1 << 1 // the value was in the value log
	operandBit = 1 << 3
)

// The numbers in the marks.
var (
	moreFrames, _    = binary.Uvarint([]byte(markMore[1:]))
	lastFrame, _     = binary.Uvarint([]byte(markLast[1:]))
	protectedData, _ = binary.Uvarint([]byte(markProtected[1:]))
)

// Record is one version of a key, without its value.
type Record struct {
	Key        []byte
	Version    uint64
	ExpiresAt  uint64 // in seconds since 1970; 0 means never
	ValueBytes int64
	UserMeta   byte

	meta    byte
	valueAt int64 // the value's offset in the file
}

// Bytes returns the size of the key and the value.
func (r *Record) Bytes() int64 { return int64(len(r.Key)) + r.ValueBytes }

// Internal reports whether the key is one of Badger's own, which a program can neither write nor list.
func (r *Record) Internal() bool { return isReserved(string(r.Key)) }

// Gone reports whether the record deletes its key, or has expired at now, in seconds since 1970.
func (r *Record) Gone(now uint64) bool {
	return r.meta&deletedBit != 0 || r.ExpiresAt != 0 && r.ExpiresAt <= now
}

// Operand reports whether the value was added through a merge operator, which has not merged it yet.
func (r *Record) Operand() bool { return r.meta&operandBit != 0 }

// Hollow reports whether the value is empty although it was in the value log. Backup writes such a record, and reports
// no error, if that log is missing. Only with a ValueThreshold of 0 does an empty value go to the log.
func (r *Record) Hollow() bool { return r.meta&loggedBit != 0 && r.ValueBytes == 0 }

// position is a place between two records.
type position struct{ offset, frameEnd int64 }

// recordReader decodes one record at a time. It allocates nothing for frames and values, whatever length they claim.
// After the first error, which it keeps in err, all reads yield zeros.
type recordReader struct {
	position
	in   *bufio.Reader
	size int64 // of the file, or -1
	err  error
	// unfinished is true if the last mark of a Writer has announced another frame.
	unfinished bool
	exports    int  // whole files of a Writer
	protected  bool // markProtected was read

	record Record
	value  []byte // a part of in's buffer; nil if the record is larger than that
}

// next reads the next record and reports whether there is one.
func (r *recordReader) next() bool {
	for r.err == nil && r.enterFrame() {
		number, kind := protowire.DecodeTag(r.uvarint(r.frameEnd))
		switch {
		case number == numberRecord && kind == protowire.BytesType:
			if r.readRecord(r.length(r.frameEnd)) {
				return r.err == nil
			}
		case number > numberRecord && kind == protowire.VarintType: // v3 and v4 have alloc_ref
			mark := r.uvarint(r.frameEnd)
			r.unfinished = mark == moreFrames
			r.protected = r.protected || mark == protectedData
			if mark == lastFrame {
				r.exports++
			}
		default:
			r.corrupt("no record begins there")
		}
	}
	return false
}

// enterFrame moves to a frame with unread bytes, and reports whether there is one.
func (r *recordReader) enterFrame() bool {
	for empty := 1; r.offset == r.frameEnd && r.err == nil; empty++ {
		head, err := r.in.Peek(frameLengthBytes)
		if err != nil {
			if len(head) > 0 || !errors.Is(err, io.EOF) {
				r.fail(err)
			} else if r.unfinished {
				r.err = fmt.Errorf("%w: it is an export of Sett, and lacks its last frame", ErrTruncated)
			}
			return false
		}
		length, left := binary.LittleEndian.Uint64(head), r.size-r.offset-frameLengthBytes
		switch {
		case length > maxFrameLength:
			r.corrupt(fmt.Sprintf("a frame claims %d bytes, which is more than Badger writes", length))
		case r.size >= 0 && int64(length) > left:
			r.err = fmt.Errorf("%w: the frame at byte %d claims %d bytes, but only %d follow",
				ErrTruncated, r.offset, length, left)
		case length == 0 && empty == maxEmptyFrames:
			r.corrupt("it has zeros in place of frames")
		}
		r.skip(frameLengthBytes)
		r.frameEnd = r.offset + int64(length)
	}
	return r.err == nil
}

// readRecord reads a record of the given length. It reports false for one that only marks the end of a stream.
func (r *recordReader) readRecord(length int64) bool {
	start, end := r.offset, r.offset+length
	var whole []byte
	if length <= int64(r.in.Size()) { // the reads below then leave the buffer in place
		var err error
		whole, err = r.in.Peek(int(length))
		r.fail(err)
	}
	r.record, r.value = Record{Key: r.record.Key[:0], valueAt: start}, nil
	streamDone := false
	for r.offset < end && r.err == nil {
		number, kind := protowire.DecodeTag(r.uvarint(end))
		switch numeric := kind == protowire.VarintType; {
		case numeric && number == numberVersion:
			r.record.Version = r.uvarint(end)
		case numeric && number == numberExpiresAt:
			r.record.ExpiresAt = r.uvarint(end)
		case numeric && number == numberStreamDone:
			streamDone = r.uvarint(end) != 0
		case numeric && number > numberMeta:
			r.uvarint(end)
		case kind == protowire.BytesType && number > 0 && number != numberVersion && number != numberExpiresAt:
			r.readField(number, r.length(end))
		default:
			r.corrupt("a record has an invalid field")
		}
	}
	if len(r.record.Key) == 0 && !streamDone {
		r.corrupt("a record has no key")
	}
	if whole != nil && r.err == nil {
		r.value = whole[r.record.valueAt-start:][:r.record.ValueBytes]
	}
	return len(r.record.Key) > 0
}

// readField reads the content of a field that has a length.
func (r *recordReader) readField(number protowire.Number, length int64) {
	switch number {
	case numberKey:
		r.readKey(length)
	case numberUserMeta:
		r.record.UserMeta = r.firstByte(length)
	case numberMeta:
		r.record.meta = r.firstByte(length)
	case numberValue:
		r.record.valueAt, r.record.ValueBytes = r.offset, length
		r.skip(length)
	default:
		r.skip(length)
	}
}

func (r *recordReader) readKey(length int64) {
	if length > maxKeyLength {
		r.corrupt(fmt.Sprintf("a key claims %d bytes, which is more than Badger allows", length))
		return
	}
	r.record.Key = append(r.record.Key[:0], make([]byte, length)...)
	n, err := io.ReadFull(r.in, r.record.Key)
	r.offset += int64(n)
	r.fail(err)
}

// firstByte consumes length bytes and returns the first one, or 0.
func (r *recordReader) firstByte(length int64) byte {
	if length == 0 {
		return 0
	}
	b, err := r.in.ReadByte()
	r.fail(err)
	r.offset++
	r.skip(length - 1)
	return b
}

// uvarint reads a number that must not reach beyond the offset end.
func (r *recordReader) uvarint(end int64) (n uint64) {
	for shift := 0; shift < 64 && r.offset < end && r.err == nil; shift += 7 {
		b, err := r.in.ReadByte()
		if err != nil {
			r.fail(err)
			break
		}
		r.offset++
		n |= uint64(b&0x7f) << shift
		if b < 0x80 {
			return n
		}
	}
	r.corrupt("a number has no end")
	return 0
}

// length reads the length of a field that must not reach beyond the offset end.
func (r *recordReader) length(end int64) int64 {
	n := r.uvarint(end)
	if n > uint64(end-r.offset) {
		r.corrupt(fmt.Sprintf("a field claims %d bytes, but only %d are left for it", n, end-r.offset))
		return 0
	}
	return int64(n)
}

func (r *recordReader) skip(length int64) {
	for length > 0 && r.err == nil {
		n, err := r.in.Discard(int(min(length, 1<<30))) // an int may have 32 bits
		r.offset += int64(n)
		length -= int64(n)
		r.fail(err)
	}
}

// fail records the error of a read, which may be nil.
func (r *recordReader) fail(err error) {
	switch {
	case err == nil || r.err != nil:
	case errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF):
		r.err = fmt.Errorf("%w: it ends inside a frame, after %d bytes", ErrTruncated, r.offset+int64(r.in.Buffered()))
	default:
		r.err = err
	}
}

func (r *recordReader) corrupt(cause string) {
	if r.err == nil {
		r.err = fmt.Errorf("the data is corrupt or no backup of Badger: at byte %d, %s", r.offset, cause)
	}
}
