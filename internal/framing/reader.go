package framing

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"math"
	"slices"

	"github.com/settkv/sett/kv"
)

// Reader reads one stream. It holds at most MaxFrameBytes, and allocates memory only for bytes that have arrived. Do
// not trust its records before Next has returned io.EOF.
type Reader struct {
	f     *Format
	r     *bufio.Reader
	hash  hash.Hash
	sum   Summary
	frame []byte
	list  []byte // the rest of frame
	err   error

	unread     uint64 // bytes of a long frame that follow list
	fromBackup bool
}

// NewReader returns a Reader of the stream at the current position of r, and the stream's header. The Reader reads no
// byte beyond the end record.
func NewReader(r *bufio.Reader, f *Format) (*Reader, []byte, error) {
	s := &Reader{f: f, r: r, hash: sha256.New()}
	b, err := s.appendNext(nil, PreludeBytes, "header")
	if err != nil {
		return nil, nil, err
	}
	le := binary.LittleEndian
	if string(b[:8]) != f.Magic {
		return nil, nil, f.malformed("expected, but the data does not begin with %q", f.Magic)
	}
	if v := le.Uint32(b[8:]); v != f.Version {
		return nil, nil, &kv.Error{
			Code: kv.CodeInvalidArgument, Err: kv.ErrUnknownVersion,
			Msg: fmt.Sprintf("%s has format %d, but this version of sett supports only format %d; use a newer one", f.Name, v, f.Version),
		}
	}
	n := le.Uint32(b[12:])
	if uint64(n) > uint64(f.MaxHeaderBytes) {
		return nil, nil, f.malformed("header of %d bytes exceeds %d", n, f.MaxHeaderBytes)
	}
	if b, err = s.appendNext(b, int(n)+checksumBytes, "header"); err != nil {
		return nil, nil, err
	}
	s.hash.Write(b)
	body := b[:len(b)-checksumBytes]
	if le.Uint32(b[len(body):]) != crc32.Checksum(body, castagnoli) {
		return nil, nil, f.malformed("is corrupt: its header does not match its checksum")
	}
	return s, body[PreludeBytes:], nil
}

// appendNext appends the next n bytes of the stream to dst. It grows dst in steps, so a corrupt length wastes no memory.
func (s *Reader) appendNext(dst []byte, n int, what string) ([]byte, error) {
	for end := len(dst) + n; len(dst) < end; {
		if len(dst) == cap(dst) {
			dst = slices.Grow(dst, min(end-len(dst), max(len(dst), 64<<10)))
		}
		free := dst[len(dst):min(end, cap(dst))]
		if _, err := io.ReadFull(s.r, free); err != nil {
			return dst, s.readError(err, what)
		}
		dst = dst[:len(dst)+len(free)]
		s.sum.Bytes += uint64(len(free))
	}
	return dst, nil
}

// readError distinguishes a stream that ends too early from an error of the underlying reader, which tells nothing about
// the stream.
func (s *Reader) readError(err error, what string) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return s.f.malformed("is truncated: it ends in its %s, after %d bytes", what, s.sum.Bytes)
	}
	return fmt.Errorf("read %s's %s: %w", s.f.Name, what, err)
}

// Next returns the next record. Its key and value are valid until the next call. Next returns io.EOF after it has
// compared the end record with everything that was read. After an error, every call returns that error.
func (s *Reader) Next() (Record, error) {
	if s.err == nil && len(s.list) == 0 {
		s.err = s.fill()
	}
	if s.err != nil {
		return Record{}, s.err
	}
	r, rest, err := takeRecord(s.list)
	if err != nil && s.f.TakesBackup {
		s.fromBackup = true
		r, rest, err = takeBackupRecord(s.list)
	}
	if err != nil {
		e := s.f.malformed("is corrupt: it has a malformed record after %d keys", s.sum.Keys)
		e.Err, s.err = err, e
		return Record{}, e
	}
	s.list = rest
	s.sum.Keys++
	return r, nil
}

// FromBackup reports whether a record so far was encoded by Badger's Backup, and not by a Writer.
func (s *Reader) FromBackup() bool { return s.fromBackup }

// fill reads the next frame, the next record of a long frame, or the end of the stream.
func (s *Reader) fill() error {
	s.frame = s.frame[:0]
	if s.unread == 0 {
		if err := s.beginFrame(); err != nil {
			return err
		}
	}
	n, err := s.partBytes()
	if err != nil {
		return err
	}
	start := len(s.frame)
	if s.frame, err = s.appendNext(s.frame, n, "body"); err != nil {
		return err
	}
	s.hash.Write(s.frame)
	s.sum.BodyBytes += uint64(len(s.frame))
	s.unread -= uint64(n)
	s.list = s.frame[start:]
	return nil
}

// beginFrame reads the length of a frame, or the end of the stream.
func (s *Reader) beginFrame() (err error) {
	if s.frame, err = s.appendNext(s.frame, prefixBytes, "body"); err != nil {
		return err
	}
	n := binary.LittleEndian.Uint64(s.frame)
	if n == endMarker {
		return s.finish()
	}
	if n == 0 || n > uint64(s.f.MaxFrameBytes) && !s.f.TakesBackup {
		return s.f.malformed("is corrupt: a frame of %d bytes is out of bounds", n)
	}
	s.unread = n
	return nil
}

// partBytes returns how much to read next: the rest of the frame if it fits MaxFrameBytes, and otherwise one record.
func (s *Reader) partBytes() (int, error) {
	limit := uint64(s.f.MaxFrameBytes)
	if s.unread <= limit {
		return int(s.unread), nil
	}
	head, err := s.r.Peek(1 + binary.MaxVarintLen64) // the record's tag and length
	if err != nil {
		return 0, s.readError(err, "body")
	}
	n, _, ok := takeUvarint(head[1:])
	if !ok || n > limit || fieldBytes(int(n)) > s.f.MaxFrameBytes {
		return 0, s.f.malformed("is corrupt: a record of %d bytes is out of bounds", n)
	}
	return fieldBytes(int(n)), nil
}

// finish compares the end record with everything that was read, and returns io.EOF if it matches.
func (s *Reader) finish() error {
	b, err := s.appendNext(nil, endRecordBytes, "end record")
	if err != nil {
		return err
	}
	le := binary.LittleEndian
	s.hash.Sum(s.sum.SHA256[:0])
	switch {
	case le.Uint32(b[endRecordBytes-checksumBytes:]) != crc32.Checksum(b[:endRecordBytes-checksumBytes], castagnoli):
		return s.f.malformed("is corrupt: its end record does not match its checksum")
	case b[16+sha256.Size] != endComplete:
		return s.f.malformed("is marked as incomplete in its end record")
	case le.Uint64(b[0:]) != s.sum.Keys || le.Uint64(b[8:]) != s.sum.BodyBytes:
		return s.f.malformed("is corrupt: its content differs from the counts in its end record")
	case !bytes.Equal(b[16:16+sha256.Size], s.sum.SHA256[:]):
		return s.f.malformed("is corrupt: its content does not match its SHA-256")
	}
	return io.EOF
}

// Summary describes the stream as far as it was read. Its SHA-256 is valid after Next has returned io.EOF.
func (s *Reader) Summary() Summary { return s.sum }

// Extent finds the end of a stream from its lengths alone, so that a caller can pass the stream on without decoding it.
// The zero value is at the start of a stream.
type Extent struct{ inBody, ended bool }

// Next returns the length of the part that begins at the position of r, or 0 at the end of the stream. The caller
// consumes the part before the next call. If the data is malformed or truncated, the part is all the rest, and a
// [Reader] reports the error.
func (e *Extent) Next(r *bufio.Reader, f *Format) int64 {
	le := binary.LittleEndian
	switch {
	case e.ended:
		return 0
	case !e.inBody:
		e.inBody = true
		if b, err := r.Peek(PreludeBytes); err == nil && string(b[:8]) == f.Magic {
			return PreludeBytes + int64(le.Uint32(b[12:])) + checksumBytes
		}
	default:
		if b, err := r.Peek(prefixBytes); err == nil {
			if n := le.Uint64(b); n == endMarker {
				e.ended = true
				return prefixBytes + endRecordBytes
			} else if n <= uint64(f.MaxFrameBytes) {
				return prefixBytes + int64(n)
			}
		}
	}
	return math.MaxInt64
}
