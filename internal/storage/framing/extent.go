package framing

import (
	"bufio"
	"encoding/binary"
	"math"
)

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
