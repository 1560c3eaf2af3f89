package network

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
)

func connect(t *testing.T) (near, far *net.TCPConn) {
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	check.Must(t, err)
	defer l.Close()
	near, err = net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	check.Must(t, err)
	far, err = l.AcceptTCP()
	check.Must(t, err)
	t.Cleanup(func() { _ = errors.Join(near.Close(), far.Close()) })
	return near, far
}

func readSome(c net.Conn) error {
	_, err := c.Read(make([]byte, 1))
	return err
}

// fill writes until it fails.
func fill(c net.Conn) (err error) {
	for block := make([]byte, 1<<20); err == nil; {
		_, err = c.Write(block)
	}
	return err
}

func TestErrorsAreThoseOfAnOrdinarySocket(t *testing.T) {
	const soon = 5 * time.Millisecond
	for name, fail := range map[string]func(c net.Conn, far *net.TCPConn) error{
		"end": func(c net.Conn, far *net.TCPConn) error { return errors.Join(far.CloseWrite(), readSome(c)) },
		"reset": func(c net.Conn, far *net.TCPConn) error {
			return errors.Join(far.SetLinger(0), far.Close(), readSome(c))
		},
		"read deadline": func(c net.Conn, _ *net.TCPConn) error {
			return errors.Join(c.SetReadDeadline(time.Now().Add(soon)), readSome(c))
		},
		"write deadline": func(c net.Conn, _ *net.TCPConn) error {
			return errors.Join(c.SetWriteDeadline(time.Now().Add(soon)), fill(c))
		},
		"closed during a read": func(c net.Conn, _ *net.TCPConn) error {
			time.AfterFunc(soon, func() { c.Close() })
			return readSome(c)
		},
		"closed during a write": func(c net.Conn, _ *net.TCPConn) error {
			time.AfterFunc(soon, func() { c.Close() })
			return fill(c)
		},
		"write after a half-close": func(c net.Conn, _ *net.TCPConn) error {
			return errors.Join(c.(interface{ CloseWrite() error }).CloseWrite(), fill(c))
		},
	} {
		var texts [2]string
		for i, wrap := range []func(net.Conn) net.Conn{RawSocket, func(c net.Conn) net.Conn { return c }} {
			near, far := connect(t)
			err := fail(wrap(near), far)
			e, isOp := errors.AsType[*net.OpError](err)
			text := fmt.Sprintf("%v; timeout %t, end %t", err, isOp && e.Timeout(), errors.Is(err, io.EOF))
			texts[i] = strings.NewReplacer(near.LocalAddr().String(), "", far.LocalAddr().String(), "").Replace(text)
		}
		if texts[0] != texts[1] {
			t.Errorf("%s: %s, want %s", name, texts[0], texts[1])
		}
	}
}

func TestConcurrentWritesStayWhole(t *testing.T) {
	const writers, size = 4, 8<<20 + 1
	near, far := connect(t)
	out, in := RawSocket(near), RawSocket(far)
	var writing sync.WaitGroup
	defer writing.Wait()
	for i := range byte(writers) {
		writing.Go(func() {
			if n, err := out.Write(bytes.Repeat([]byte{i}, size)); n != size || err != nil {
				t.Errorf("wrote %d bytes: %v", n, err)
			}
		})
	}
	got := make([]byte, size)
	for range writers {
		if _, err := io.ReadFull(in, got); err != nil || bytes.Count(got, got[:1]) != size {
			t.Errorf("a write was torn: %v", err)
		}
	}
}

func TestWriteReportsItsPartAtADeadline(t *testing.T) {
	near, far := connect(t)
	c := RawSocket(near)
	check.Must(t, c.SetWriteDeadline(time.Now().Add(50*time.Millisecond)))
	written, err := c.Write(make([]byte, 128<<20))
	check.Must(t, c.Close())
	if arrived, _ := io.Copy(io.Discard, far); err == nil || arrived != int64(written) {
		t.Errorf("%d bytes arrived, and the write reports %d: %v", arrived, written, err)
	}
}
