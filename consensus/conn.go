package consensus

import (
	"errors"
	"net"
	"os"
	"time"
)

const (
	// rpcInstallSnapshot is the first byte of an InstallSnapshot request.
	rpcInstallSnapshot = 2
	// snapshotStall bounds one read or write of a snapshot's bytes. raft's own timeout for the sender grows
	// with the size (eleven hours for 1 GiB), and the receiver, whose main loop waits for the bytes, has none.
	snapshotStall = 30 * time.Second
	// installTimeout bounds the time in which the receiver verifies and installs the snapshot after its last
	// byte. It gets more time for a big snapshot, which it must verify at minVerifyRate bytes a second.
	installTimeout = 10 * time.Minute
	minVerifyRate  = 16 << 20
	// maxMessageBytes bounds a received message that is not a snapshot. A message holds up to maxBodyBytes of
	// entries, or one larger entry, and some overhead.
	maxMessageBytes = 8 << 20
	// minRate is the slowest link that works, in bytes a second. A message may take the RPC timeout plus the
	// time that its bytes need at this rate.
	minRate = 64 << 10
)

// conn is a connection after its handshake. raft sends one request and then waits for its response (no
// pipelining). So the first byte after a change of direction is the first byte of a message and tells its type.
type conn struct {
	net.Conn
	link      *link
	ioTimeout time.Duration
	maxQuiet  time.Duration // see streamLayer
	outbound  bool          // this server has dialed and sends the requests
	ended     chan struct{} // receives a value when the connection is closed; nil if outbound

	// The fields below belong to the one goroutine that uses the connection at a time.
	inMessage bool      // a request has begun and not ended
	snapshot  bool      // the request is an InstallSnapshot
	seen      int       // bytes of the request so far
	began     time.Time // when its first byte was sent or received
}

var errMessageTooBig = errors.New("a raft message exceeds its limit")

// Close implements net.Conn.
func (c *conn) Close() error {
	c.link.sending.CompareAndSwap(c, nil)
	err := c.Conn.Close()
	signal(c.ended)
	return err
}

// begin records the start of a request whose first byte is first.
func (c *conn) begin(first byte) {
	c.inMessage, c.snapshot, c.seen, c.began = true, first == rpcInstallSnapshot, 0, time.Now()
	if c.snapshot && c.outbound {
		c.link.sending.Store(c)
	}
}

// deadline returns when the request must be complete, given its bytes so far.
func (c *conn) deadline() time.Time {
	return c.began.Add(c.ioTimeout + time.Duration(c.seen)*time.Second/minRate)
}

// Write sends bytes of a request (outbound) or of a response (inbound).
func (c *conn) Write(b []byte) (int, error) {
	if c.outbound {
		if !c.inMessage && len(b) > 0 {
			c.begin(b[0])
		}
		c.seen += len(b)
		if c.snapshot {
			_ = c.Conn.SetWriteDeadline(time.Now().Add(snapshotStall))
		} else {
			_ = c.Conn.SetDeadline(c.deadline())
		}
		return c.Conn.Write(b)
	}
	c.inMessage = false
	_ = c.Conn.SetWriteDeadline(time.Now().Add(c.ioTimeout))
	return c.Conn.Write(b)
}

// Read receives bytes of a request (inbound) or of a response (outbound).
func (c *conn) Read(b []byte) (int, error) {
	if c.outbound {
		if c.inMessage {
			c.inMessage = false
			if c.snapshot {
				_ = c.Conn.SetReadDeadline(time.Now().Add(installTimeout + time.Duration(c.seen/minVerifyRate)*time.Second))
			}
		}
		return c.Conn.Read(b)
	}
	switch {
	case !c.inMessage:
		// A connection may be idle for any time.
		_ = c.Conn.SetReadDeadline(time.Time{})
	case c.snapshot:
		return c.readSnapshot(b)
	default:
		_ = c.Conn.SetReadDeadline(c.deadline())
	}
	n, err := c.receive(b)
	if n == 0 {
		return n, err
	}
	if !c.inMessage {
		c.begin(b[0])
	}
	c.seen += n
	if !c.snapshot && c.seen > maxMessageBytes {
		return 0, errMessageTooBig
	}
	return n, err
}

// receive reads bytes of a request, and records that the other server is alive.
func (c *conn) receive(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.link.heard.Store(new(time.Now()))
	}
	return n, err
}

// readSnapshot reads bytes of a snapshot. It waits for up to snapshotStall, but gives up sooner if the sender is silent
// on all its connections for maxQuiet. raft's main loop is blocked on these bytes, so until then this server can't vote
// for a new leader.
func (c *conn) readSnapshot(b []byte) (int, error) {
	for began := time.Now(); ; {
		_ = c.Conn.SetReadDeadline(time.Now().Add(c.maxQuiet / 8))
		n, err := c.receive(b)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if n > 0 {
			return n, nil
		}
		if waited := time.Since(began); waited > snapshotStall || min(waited, time.Since(*c.link.heard.Load())) > c.maxQuiet {
			_ = c.Close() // raft reads again after an error, to discard the rest
			return 0, err
		}
	}
}
