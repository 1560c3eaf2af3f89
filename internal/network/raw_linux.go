//go:build !race

package network

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"unsafe"
)

// maxCallBytes bounds one system call, during which the goroutine can't be preempted.
const maxCallBytes = 256 << 10

// RawSocket returns a connection that behaves like c, with the same errors. It returns c itself unless that is a TCP socket.
func RawSocket(c net.Conn) net.Conn {
	tcp, ok := c.(*net.TCPConn)
	if !ok {
		return c
	}
	fd, err := tcp.SyscallConn()
	if err != nil {
		return c
	}
	raw := &conn{TCPConn: tcp}
	raw.in = direction{op: "read", trap: syscall.SYS_READ, whenReady: fd.Read, call: raw.in.try}
	raw.out = direction{op: "write", trap: syscall.SYS_WRITE, whenReady: fd.Write, call: raw.out.try}
	return raw
}

type conn struct {
	*net.TCPConn
	in, out direction
}

// direction holds the arguments and the results of a call, because a closure would be allocated each time.
type direction struct {
	op   string
	trap uintptr
	// whenReady repeats call until that returns true. It waits for the socket in between, and obeys deadlines and Close.
	whenReady func(call func(fd uintptr) bool) error
	call      func(fd uintptr) bool

	mu    sync.Mutex // held for a whole Read or Write, so that concurrent writes don't interleave
	p     []byte
	n     uintptr
	errno syscall.Errno
}

func (d *direction) try(fd uintptr) (done bool) {
	for {
		//nolint:gosec // the kernel uses the buffer only during the call
		d.n, _, d.errno = syscall.RawSyscall(d.trap, fd, uintptr(unsafe.Pointer(&d.p[0])), uintptr(len(d.p)))
		if d.errno != syscall.EINTR {
			return d.errno != syscall.EAGAIN
		}
	}
}

// transferLocked reads or writes a part of p, which must not be empty.
func (c *conn) transferLocked(d *direction, p []byte) (int, error) {
	d.p = p[:min(len(p), maxCallBytes)]
	err := d.whenReady(d.call)
	d.p = nil
	if err == nil && d.errno == 0 {
		return int(d.n), nil
	}
	if e, ok := errors.AsType[*net.OpError](err); ok {
		err = e.Err // its Op is "raw-read", but net/http knows a lost client by "read"
	} else if err == nil {
		err = os.NewSyscallError(d.op, d.errno)
	}
	return 0, &net.OpError{Op: d.op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return c.TCPConn.Read(p)
	}
	c.in.mu.Lock()
	defer c.in.mu.Unlock()
	n, err := c.transferLocked(&c.in, p)
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

func (c *conn) Write(p []byte) (written int, err error) {
	if len(p) == 0 {
		return c.TCPConn.Write(p)
	}
	c.out.mu.Lock()
	defer c.out.mu.Unlock()
	for written < len(p) {
		n, err := c.transferLocked(&c.out, p[written:])
		if err != nil {
			return written, err
		}
		written += n
	}
	return written, nil
}
