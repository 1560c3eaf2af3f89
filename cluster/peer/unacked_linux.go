package peer

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// unackedTimeout is how long data on a stream of kind Requests may stay unacknowledged, or the receiver may read nothing.
const unackedTimeout = 5 * time.Second

// limitUnacked makes the kernel close a connection after unackedTimeout. Without the limit, it retransmits lost data at growing
// intervals. Requests on the connection would then hang for up to as long again as a network failure has lasted.
func limitUnacked(c net.Conn) {
	tcp, ok := c.(syscall.Conn)
	if !ok { // a test's network
		return
	}
	raw, err := tcp.SyscallConn()
	if err != nil { // closed already
		return
	}
	_ = raw.Control(func(fd uintptr) {
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(unackedTimeout/time.Millisecond))
	})
}
