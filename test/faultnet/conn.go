package faultnet

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// windowBytes is the largest amount of written but unread data in one direction.
const windowBytes = 1 << 20

// half is one direction of a connection.
type half struct {
	net      *Network
	from, to string

	mu      sync.Mutex
	queue   []segment
	size    int
	lastAt  time.Time // delivery time of the newest segment; later segments don't arrive earlier
	eof     bool      // the writer closed
	gone    bool      // the reader closed
	broken  bool      // reset
	muted   bool      // what is written is lost
	changed chan struct{}
}

type segment struct {
	at   time.Time
	data []byte
}

func newHalf(n *Network, from, to string) *half {
	return &half{net: n, from: from, to: to, changed: make(chan struct{})}
}

func (h *half) wakeLocked() {
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *half) wake() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.wakeLocked()
}

// set sets one of the flags of h.
func (h *half) set(flag *bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*flag = true
	h.wakeLocked()
}

// read copies arrived data into b. If there is none, it returns n = 0, and the caller must try again when
// changed is closed or after wait, if that is not 0.
func (h *half) read(b []byte) (n int, changed <-chan struct{}, wait time.Duration, err error) {
	h.mu.Lock()
	changed = h.changed // take it before the check of the link, so that no change of the link is missed
	h.mu.Unlock()
	blocked := h.net.Blocked(h.from, h.to) // without h.mu, because the network locks h.mu while it holds its own lock
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.broken:
		return 0, nil, 0, syscall.ECONNRESET
	case blocked:
		return 0, changed, 0, nil
	case len(h.queue) == 0 && h.eof:
		return 0, nil, 0, io.EOF
	case len(h.queue) == 0:
		return 0, changed, 0, nil
	}
	first := &h.queue[0]
	if d := time.Until(first.at); d > 0 {
		return 0, changed, d, nil
	}
	n = copy(b, first.data)
	h.size -= n
	if n == len(first.data) {
		h.queue = h.queue[1:]
	} else {
		first.data = first.data[n:]
	}
	h.wakeLocked()
	return n, nil, 0, nil
}

// write queues as much of b as fits the window, for delivery at the time at. If the window is full, it returns
// n = 0, and the caller must try again when changed is closed.
func (h *half) write(b []byte, at time.Time) (n int, changed <-chan struct{}, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case h.broken:
		return 0, nil, syscall.ECONNRESET
	case h.gone:
		return 0, nil, syscall.EPIPE
	case h.muted:
		return len(b), nil, nil
	case h.size >= windowBytes:
		return 0, h.changed, nil
	}
	n = min(len(b), windowBytes-h.size)
	if at.Before(h.lastAt) {
		at = h.lastAt
	}
	h.lastAt = at
	h.queue = append(h.queue, segment{at: at, data: append([]byte(nil), b[:n]...)})
	h.size += n
	h.wakeLocked()
	return n, nil, nil
}

// conn is one end of a connection.
type conn struct {
	net     *Network
	stream  *Stream
	in, out *half
	first   *conn // the dialer's end, which Network.conns holds
	other   *conn // the opposite end

	once          sync.Once
	closed        chan struct{}
	readDeadline  deadline
	writeDeadline deadline
}

var _ net.Conn = (*conn)(nil)

func newConn(s *Stream, in, out *half) *conn {
	c := &conn{net: s.net, stream: s, in: in, out: out, closed: make(chan struct{})}
	c.readDeadline.expired, c.writeDeadline.expired = make(chan struct{}), make(chan struct{})
	return c
}

func (c *conn) reset() {
	c.in.set(&c.in.broken)
	c.out.set(&c.out.broken)
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	for {
		expired := c.readDeadline.wait()
		select {
		case <-c.closed:
			return 0, net.ErrClosed
		case <-expired:
			return 0, os.ErrDeadlineExceeded
		default:
		}
		n, changed, wait, err := c.in.read(b)
		if n > 0 || err != nil {
			return n, err
		}
		if err := c.sleep(expired, changed, wait); err != nil {
			return 0, err
		}
	}
}

// sleep waits until changed is closed or wait has passed. It returns an error if the deadline expires or the
// connection is closed first.
func (c *conn) sleep(expired, changed <-chan struct{}, wait time.Duration) error {
	var later <-chan time.Time
	if wait > 0 {
		t := time.NewTimer(wait)
		defer t.Stop()
		later = t.C
	}
	select {
	case <-changed:
	case <-later:
	case <-expired:
		return os.ErrDeadlineExceeded
	case <-c.closed:
		return net.ErrClosed
	}
	return nil
}

// Write implements net.Conn. It returns when all bytes are queued, before they arrive.
func (c *conn) Write(b []byte) (int, error) {
	l, at := c.net.fate(c.out.from, c.out.to)
	if c.net.resets() {
		c.reset()
		return 0, syscall.ECONNRESET
	}
	if l.maxBytes > 0 && len(b) > l.maxBytes {
		c.out.set(&c.out.muted)
	}
	if l.tamper != nil {
		b = bytes.Clone(b) // it belongs to the caller
		l.tamper(b)
	}
	done := 0
	for done < len(b) {
		expired := c.writeDeadline.wait()
		select {
		case <-c.closed:
			return done, net.ErrClosed
		case <-expired:
			return done, os.ErrDeadlineExceeded
		default:
		}
		n, changed, err := c.out.write(b[done:], at)
		done += n
		if err != nil {
			return done, err
		}
		if n > 0 {
			continue
		}
		if err := c.sleep(expired, changed, 0); err != nil {
			return done, err
		}
	}
	return done, nil
}

// fate returns the state of a link, and the time at which a write on it arrives.
func (n *Network) fate(from, to string) (link, time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.linkLocked(from, to)
	d := max(l.delay, n.Latency)
	if l.jitter > 0 {
		d += time.Duration(n.rng.Int64N(int64(l.jitter)))
	}
	return *l, time.Now().Add(d)
}

// resets decides whether a write resets its connection.
func (n *Network) resets() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.resetRate > 0 && n.rng.Float64() < n.resetRate
}

// Close implements net.Conn. The peer can still read all data that was written before, and then gets io.EOF.
func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		c.out.set(&c.out.eof)
		c.in.set(&c.in.gone)
		c.net.mu.Lock()
		if c.net.conns[c.first]--; c.net.conns[c.first] <= 0 {
			delete(c.net.conns, c.first)
		}
		c.net.mu.Unlock()
	})
	return nil
}

// LocalAddr implements net.Conn.
func (c *conn) LocalAddr() net.Addr { return c.stream.Addr() }

// RemoteAddr implements net.Conn.
func (c *conn) RemoteAddr() net.Addr { return c.other.stream.Addr() }

// SetDeadline implements net.Conn.
func (c *conn) SetDeadline(t time.Time) error {
	c.readDeadline.set(t)
	c.writeDeadline.set(t)
	return nil
}

// SetReadDeadline implements net.Conn.
func (c *conn) SetReadDeadline(t time.Time) error { c.readDeadline.set(t); return nil }

// SetWriteDeadline implements net.Conn.
func (c *conn) SetWriteDeadline(t time.Time) error { c.writeDeadline.set(t); return nil }

// deadline closes its channel expired at a time that can be changed.
type deadline struct {
	mu      sync.Mutex
	timer   *time.Timer
	expired chan struct{}
	epoch   int // counts the calls of set, so that an old timer that could not be stopped has no effect
}

func (d *deadline) wait() <-chan struct{} {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.expired
}

func (d *deadline) set(t time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.timer != nil {
		d.timer.Stop()
		d.timer = nil
	}
	d.epoch++
	select {
	case <-d.expired:
		d.expired = make(chan struct{})
	default:
	}
	if t.IsZero() {
		return
	}
	wait := time.Until(t)
	if wait <= 0 {
		close(d.expired)
		return
	}
	epoch, expired := d.epoch, d.expired
	d.timer = time.AfterFunc(wait, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		if d.epoch == epoch {
			close(expired)
		}
	})
}
