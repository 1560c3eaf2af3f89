package httpapi

import (
	"errors"
	"strings"

	"golang.org/x/net/http2/hpack"
)

// Parts of HTTP/2 (RFC 9113).
const (
	preface          = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
	frameHeaderBytes = 9
	headerTableBytes = 4096
	priorityBytes    = 5

	frameData         = 0
	frameHeaders      = 1
	frameContinuation = 9

	flagEndHeaders = 0x04
	flagPadded     = 0x08
	flagPriority   = 0x20
)

const (
	// maxFrameBytes bounds a frame. The server allocates the announced size at once, so this is the least that HTTP/2 allows.
	maxFrameBytes = 16 << 10
	// windowBytes bounds the unread bodies of a connection.
	windowBytes = 1 << 20
	// streamBytes estimates the memory of a request without its headers, and controlBytes that of the answer to a frame.
	streamBytes  = 32 << 10
	controlBytes = 128
)

// errBadHeaders ends a connection. The server would skip some such frames, and its table of headers would then differ from
// the meter's.
var errBadHeaders = errors.New("malformed frames of headers")

// frameMeter estimates how much memory the frames of a connection can take in the HTTP/2 server.
type frameMeter struct {
	decoder *hpack.Decoder
	header  []byte // of the current frame, as far as it has arrived
	at      int    // bytes of its payload that have arrived
	padding int
	open    bool // the last frame left headers unfinished
	bodies  int
	streams int
	cost    int // since the start of measure
}

func newFrameMeter() *frameMeter {
	m := &frameMeter{}
	m.decoder = hpack.NewDecoder(headerTableBytes, func(f hpack.HeaderField) {
		m.cost += len(f.Name) + len(f.Value) + fieldBytes
		if f.Name == "trailer" { // the server makes a field of each name in it
			m.cost += fieldBytes * strings.Count(f.Value, ",")
		}
	})
	m.decoder.SetMaxStringLength(2 * maxHeaderBytes) // more than the server accepts
	return m
}

// measure returns the memory that the next bytes of the connection add. It fails if they hold headers that can't be decoded.
func (m *frameMeter) measure(p []byte) (int, error) {
	m.cost = 0
	for len(p) > 0 {
		n := min(len(p), frameHeaderBytes-len(m.header))
		m.header, p = append(m.header, p[:n]...), p[n:]
		if len(m.header) < frameHeaderBytes {
			break
		}
		size := int(m.header[0])<<16 | int(m.header[1])<<8 | int(m.header[2])
		n = min(len(p), size-m.at)
		if err := m.payload(p[:n], size); err != nil {
			return 0, err
		}
		if m.at, p = m.at+n, p[n:]; m.at == size {
			m.cost += controlBytes
			m.header, m.at, m.padding = m.header[:0], 0, 0
		}
	}
	return m.cost, nil
}

// payload counts the next piece of a frame's payload, which has size bytes in all.
func (m *frameMeter) payload(p []byte, size int) error {
	kind, flags, last := m.header[3], m.header[4], m.at+len(p) == size
	if m.open != (kind == frameContinuation) {
		return errBadHeaders
	}
	final := flags&flagEndHeaders != 0
	start := 0 // of the encoded headers in the payload
	switch kind {
	case frameHeaders:
		if flags&flagPadded != 0 {
			start++
			if m.at == 0 && len(p) > 0 {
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
		n := min(len(p), windowBytes-m.bodies)
		m.bodies += n
		m.cost += n
		return nil
	default:
		return nil
	}
	if from, to := max(0, start-m.at), min(len(p), size-m.padding-m.at); from < to {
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
	if m.open = !final; final {
		return m.decoder.Close()
	}
	return nil
}
