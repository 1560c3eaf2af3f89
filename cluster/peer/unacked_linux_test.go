package peer

import (
	"log/slog"
	"net"
	"syscall"
	"testing"
)

// TestOnlyRequestsHaveTheKernelsTimeout: the kernel also closes a connection whose receiver reads nothing for that long. A
// server that installs a snapshot may pause for longer while its disk is slow.
func TestOnlyRequestsHaveTheKernelsTimeout(t *testing.T) {
	open := func(id string) (*Port, Target) {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		p := Open(Config{
			ServerID: id, Addr: l.Addr().String(), Listener: l, Dial: (&net.Dialer{}).DialContext,
			Logger: slog.New(slog.DiscardHandler), ClusterID: func() string { return "A" },
		})
		t.Cleanup(func() { _ = p.Close() })
		return p, Target{Server: id, Addr: l.Addr().String()}
	}
	a, _ := open("a")
	b, to := open("b")
	for kind, want := range map[Kind]int{Raft: 0, Requests: 5000, Calls: 0} {
		accepted := acceptAll(b.Streams(kind))
		dialed, err := a.Streams(kind).Dial(t.Context(), to)
		if err != nil {
			t.Fatal(err)
		}
		for _, c := range []net.Conn{dialed, next(t, accepted)} {
			raw, err := c.(*conn).Conn.(syscall.Conn).SyscallConn()
			if err != nil {
				t.Fatal(err)
			}
			got := -1
			err = raw.Control(func(fd uintptr) {
				const tcpUserTimeout = 18
				got, _ = syscall.GetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpUserTimeout)
			})
			if err != nil || got != want {
				t.Errorf("%v: %d ms, %v; want %d", kind, got, err, want)
			}
		}
	}
}
