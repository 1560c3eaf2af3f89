package listener

import (
	"encoding/binary"
	"errors"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// Preface is the start of every connection of HTTP/2.
const Preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"

// Parts of HTTP/2 (RFC 9113).
const (
	frameHeaderBytes = 9
	priorityBytes    = 5

	frameData         = 0
	frameHeaders      = 1
	frameReset        = 3
	frameSettings     = 4
	framePing         = 6
	frameWindow       = 8
	frameContinuation = 9
	frameUnknown      = 0xfa

	flagEndStream  = 0x01
	flagAck        = 0x01
	flagEndHeaders = 0x04
	flagPadded     = 0x08
	flagPriority   = 0x20
)

const (
	// HeaderTableBytes bounds the HPACK table. The server must be configured with it and with the next two bounds.
	HeaderTableBytes = 4096
	// MaxFrameBytes bounds a frame. The server allocates the announced size at once, so this is the least that HTTP/2 allows.
	MaxFrameBytes = 16 << 10
	// StreamWindowBytes bounds the unread body of a stream. Clients may send that much before they have the settings.
	StreamWindowBytes = 64 << 10
	// WindowBytes is the window of a connection. The unread bodies of requests that wait for memory must never fill it,
	// because the requests that hold the memory need it for theirs.
	WindowBytes = 1 << 30
	// streamBytes estimates the memory of a request without its headers, and controlBytes that of the response to a frame.
	streamBytes  = 32 << 10
	controlBytes = 128
)

// errBadHeaders ends a connection. The server would skip some such frames, and its table of headers would then differ from
// the meter's.
var errBadHeaders = errors.New("malformed HTTP/2 header frames")

// framePiece is a part of a frame's payload. Only a frame without payload has an empty piece.
type framePiece struct {
	kind, flags byte
	stream      uint32
	size, at    int // of the whole payload, and the offset of data in it
	data        []byte
}

func (p *framePiece) last() bool { return p.at+len(p.data) == p.size }

// frameCutter finds the frames in one direction of a connection.
type frameCutter struct {
	header [frameHeaderBytes]byte // of the current frame
	filled int                    // bytes of it that have passed
	at     int                    // bytes of the payload that have passed
}

// cut removes the next piece from the bytes in b. ok is false if they end before it.
func (c *frameCutter) cut(b *[]byte) (p framePiece, ok bool) {
	n := copy(c.header[c.filled:], *b)
	c.filled, *b = c.filled+n, (*b)[n:]
	if c.filled < frameHeaderBytes {
		return p, false
	}
	h := &c.header
	p = framePiece{kind: h[3], flags: h[4], stream: binary.BigEndian.Uint32(h[5:]) &^ (1 << 31), size: int(binary.BigEndian.Uint32(h[:]) >> 8), at: c.at}
	n = min(len(*b), p.size-c.at)
	p.data, *b = (*b)[:n], (*b)[n:]
	c.at += n
	if p.last() {
		c.filled, c.at = 0, 0
	}
	return p, n > 0 || p.size == 0
}

// frameMeter estimates how much memory the frames of a connection can take in the HTTP/2 server.
type frameMeter struct {
	decoder *hpack.Decoder
	in      frameCutter
	ledger  *ledger // may be nil
	fields  int     // the part of cost that the current piece has in decoded headers
	padding int
	open    bool // the last frame left headers unfinished
	bodies  int
	streams int
	cost    int // since the start of measure
}

func newFrameMeter() *frameMeter {
	m := &frameMeter{}
	m.decoder = hpack.NewDecoder(HeaderTableBytes, func(f hpack.HeaderField) {
		m.fields += len(f.Name) + len(f.Value) + FieldBytes
		if f.Name == "trailer" { // the server makes a field of each name in it
			m.fields += FieldBytes * strings.Count(f.Value, ",")
		}
	})
	m.decoder.SetMaxStringLength(2 * MaxHeaderBytes) // more than the server accepts
	return m
}

// measure returns the memory that the next bytes of the connection add. It fails if they hold headers that can't be decoded,
// or exceed a window.
func (m *frameMeter) measure(b []byte) (int, error) {
	m.cost = 0
	for p, ok := m.in.cut(&b); ok; p, ok = m.in.cut(&b) {
		m.fields = 0
		if err := m.payload(&p); err != nil {
			return 0, err
		}
		if err := m.ledger.receive(&p, m.fields); err != nil {
			return 0, err
		}
		m.cost += m.fields
		if p.last() {
			m.cost += controlBytes
			m.padding = 0
		}
	}
	return m.cost, nil
}

// payload counts the next piece of a frame.
func (m *frameMeter) payload(piece *framePiece) error {
	kind, flags, last := piece.kind, piece.flags, piece.last()
	p, at, size := piece.data, piece.at, piece.size
	if m.open != (kind == frameContinuation) {
		return errBadHeaders
	}
	final := flags&flagEndHeaders != 0
	start := 0 // of the encoded headers in the payload
	switch kind {
	case frameHeaders:
		if flags&flagPadded != 0 {
			start++
			if at == 0 && len(p) > 0 {
				m.padding = int(p[0])
			}
		}
		if flags&flagPriority != 0 {
			start += priorityBytes
		}
		if start+m.padding > size {
			return errBadHeaders
		}
		if last {
			if m.streams++; m.streams > 1 { // the first one is free, as over HTTP/1
				m.cost += streamBytes
			}
		}
	case frameContinuation:
	case frameData:
		n := min(len(p), m.streams*StreamWindowBytes-m.bodies)
		m.bodies += n
		m.cost += n
		return nil
	default:
		return nil
	}
	if from, to := max(0, start-at), min(len(p), size-m.padding-at); from < to {
		if m.open || !final { // both decoders keep a field that spans frames
			m.cost += 2 * (to - from)
		}
		if _, err := m.decoder.Write(p[from:to]); err != nil {
			return err
		}
	}
	if !last {
		return nil
	}
	m.open = !final
	if final {
		return m.decoder.Close()
	}
	return nil
}
