package framing

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
)

// Writer writes one stream in constant memory. It must not be used after an error.
type Writer struct {
	f     *Format
	w     io.Writer // nil: only measure
	hash  hash.Hash
	sum   Summary
	frame []byte // the collected records, after space for the frame's length

	// spare is nil without Overlap. Until writing has ended, its goroutine owns spare, w, hash and sum.Bytes.
	spare   []byte
	writing errgroup.Group
}

// Overlap makes s hash and write a full frame on another goroutine, while the caller fills the next one. The caller
// must call wait before it uses the underlying writer again, unless Close has returned.
func (s *Writer) Overlap() (wait func()) {
	s.spare = make([]byte, prefixBytes)
	return func() { _ = s.writing.Wait() } // Close reports the error
}

// NewWriter writes a header to w. If w is nil, the Writer only measures the stream.
func NewWriter(w io.Writer, f *Format, header []byte) (*Writer, error) {
	if len(header) > f.MaxHeaderBytes {
		return nil, f.malformed("header of %d bytes exceeds %d", len(header), f.MaxHeaderBytes)
	}
	s := &Writer{f: f, w: w, hash: sha256.New(), frame: make([]byte, prefixBytes)}
	return s, s.write(Seal(append(f.Begin(), header...)))
}

func (s *Writer) write(b []byte) error {
	if s.w == nil {
		s.sum.Bytes += uint64(len(b))
		return nil
	}
	s.hash.Write(b)
	n, err := s.w.Write(b)
	s.sum.Bytes += uint64(n)
	if err == nil && n < len(b) {
		err = io.ErrShortWrite
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", s.f.Name, err)
	}
	return nil
}

// Add writes a record, or collects it for the next frame. It keeps no reference to r.
func (s *Writer) Add(r *Record) error {
	n := recordBytes(r)
	if n > s.f.MaxFrameBytes {
		return s.f.malformed("record of %d bytes exceeds %d", n, s.f.MaxFrameBytes)
	}
	s.sum.Keys++
	if len(s.frame)+n > frameTargetBytes {
		if err := s.flush(s.spare != nil && n <= frameTargetBytes); err != nil {
			return err
		}
	}
	if n <= frameTargetBytes {
		s.frame = AppendRecord(s.frame, r)
		return nil
	}
	// A big record is a frame of its own, and its value is not copied.
	binary.LittleEndian.PutUint64(s.frame, uint64(n))
	s.sum.BodyBytes += prefixBytes + uint64(n)
	head := appendHead(s.frame, r)
	s.frame = head[:prefixBytes]
	if err := s.write(head); err != nil {
		return err
	}
	if err := s.write(r.Value); err != nil {
		return err
	}
	return s.write(appendTail(nil, r))
}

// flush writes the collected records as a frame, after the previous one. With behind, it only begins the write.
func (s *Writer) flush(behind bool) error {
	if err := s.writing.Wait(); err != nil || len(s.frame) == prefixBytes {
		return err
	}
	binary.LittleEndian.PutUint64(s.frame, uint64(len(s.frame)-prefixBytes))
	s.sum.BodyBytes += uint64(len(s.frame))
	full := s.frame
	s.frame = full[:prefixBytes]
	if !behind {
		return s.write(full)
	}
	s.frame, s.spare = slices.Grow(s.spare, frameTargetBytes-prefixBytes), s.frame
	s.writing.Go(func() error { return s.write(full) })
	return nil
}

// Close writes the end record. A stream without it is incomplete. Close does not close the underlying writer.
func (s *Writer) Close() (Summary, error) {
	if err := s.flush(false); err != nil {
		return Summary{}, err
	}
	if s.w != nil {
		s.hash.Sum(s.sum.SHA256[:0])
	}
	if err := s.write(appendEnd(nil, s.sum)); err != nil {
		return Summary{}, err
	}
	return s.sum, nil
}

// appendEnd appends the end marker and the end record.
func appendEnd(dst []byte, s Summary) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, endMarker)
	start := len(dst)
	dst = le.AppendUint64(dst, s.Keys)
	dst = le.AppendUint64(dst, s.BodyBytes)
	dst = append(append(dst, s.SHA256[:]...), endComplete)
	return le.AppendUint32(dst, crc32.Checksum(dst[start:], castagnoli))
}
