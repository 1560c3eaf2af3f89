package faultnet

import (
	"net"
	"testing"
)

// DeadAddr returns a real loopback address that refuses connections until the test ends. It is the local end of an open
// connection. The port of a closed listener would not do, because the kernel can give it to another test.
func DeadAddr(t testing.TB) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c.LocalAddr().String()
}
