package listener

import (
	"crypto/tls"
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// maxHandshakeBytes bounds the bytes that TLS may read without returning plain text. A long chain of certificates fits, and
// so does the biggest record.
const maxHandshakeBytes = 32 << 10

var errLongHandshake = errors.New("the client's TLS handshake exceeds 32 KiB; use a shorter certificate chain")

// tlsConn is the server's side of TLS, with a bound on handshake messages. crypto/tls buffers up to 256 KiB of them, even
// after the handshake.
type tlsConn struct {
	*tls.Conn
	below *boundedConn
	err   error // the first error other than a timeout
}

func newTLSConn(c net.Conn, cfg *tls.Config, writeTimeout time.Duration) *tlsConn {
	below := &boundedConn{Conn: c, writeTimeout: writeTimeout}
	return &tlsConn{Conn: tls.Server(below, cfg), below: below}
}

// Read implements net.Conn. Only one goroutine may call it at a time.
//
// Every error but a timeout is final. crypto/tls fails if data arrives within a handshake message, but with TLS 1.2 it keeps
// the message and allows more reads, and the HTTP server drops some errors.
func (t *tlsConn) Read(p []byte) (int, error) {
	if t.err != nil {
		return 0, t.err
	}
	n, err := t.Conn.Read(p)
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		t.err = err
	}
	if n > 0 {
		t.below.read = 0
	}
	return n, err
}

// Write implements net.Conn. Its caller bounds its time.
func (t *tlsConn) Write(p []byte) (int, error) {
	t.below.timed.Add(1)
	defer t.below.timed.Add(-1)
	return t.Conn.Write(p)
}

// boundedConn is the connection below TLS.
type boundedConn struct {
	net.Conn
	read         int // bytes since the last plain text
	bufferBytes  int // the most free space that the buffer of crypto/tls has had; the buffer never shrinks
	writeTimeout time.Duration
	timed        atomic.Int32 // calls of tlsConn.Write in progress
	offersHTTP1  bool         // in the client's hello
}

func (b *boundedConn) Read(p []byte) (int, error) {
	if b.read == maxHandshakeBytes {
		return 0, errLongHandshake
	}
	b.bufferBytes = max(b.bufferBytes, len(p))
	n, err := b.Conn.Read(p[:min(len(p), maxHandshakeBytes-b.read)])
	b.read += n
	return n, err
}

// Write implements net.Conn. It closes the connection if a write of crypto/tls itself takes longer than writeTimeout.
// That package responds to key updates within Read, when the HTTP server has set no deadline for writes.
func (b *boundedConn) Write(p []byte) (int, error) {
	if b.timed.Load() > 0 {
		return b.Conn.Write(p)
	}
	stalled := time.AfterFunc(b.writeTimeout, func() { _ = b.Close() })
	defer stalled.Stop()
	return b.Conn.Write(p)
}
