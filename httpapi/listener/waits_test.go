package listener

import (
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// pipeTo admits a connection whose client sends the parts, and reads them. It returns nil if it is rejected.
func pipeTo(t *testing.T, l *Listener, parts ...string) *Conn {
	t.Helper()
	server, client := net.Pipe()
	release, why := l.Pool.admitConnection(server.RemoteAddr(), l.firstBytes(server))
	if why != nil {
		return nil
	}
	c := l.newConn(server, release)
	t.Cleanup(func() { _ = c.Close() })
	for _, part := range parts {
		go func() { _, _ = io.WriteString(client, part) }()
		if _, err := io.ReadFull(c, make([]byte, len(part))); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestFullNodeEvictsOnlyIdleConnectionsBeyondTheCapacity(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newListener(nil, 100)
		waits := &l.Pool.Waits
		waits.Max = 32 * connBytes
		var conns []*Conn
		for c := pipeTo(t, l); c != nil; c = pipeTo(t, l) {
			conns = append(conns, c)
		}
		if len(conns) != 32+int(forConnection) {
			t.Fatalf("%d connections fit", len(conns))
		}
		conns[32].SetActive(true)
		<-time.After(quietTime)
		if waits.Take(1, ForWatch) || pipeTo(t, l) == nil {
			t.Error("a full node must reject a watch, and accept a connection")
		}
		for i, c := range conns {
			if closed := errors.Is(c.SetDeadline(time.Time{}), io.ErrClosedPipe); closed != (i == 33) {
				t.Errorf("connection %d is closed: %v", i, closed)
			}
			_ = c.Close()
		}
		if waits.Used() != connBytes || waits.evictable.Len() != 1 {
			t.Errorf("one connection holds %d bytes, and %d are evictable", waits.Used(), waits.evictable.Len())
		}
	})
}

func TestConnectionIsChargedForItsProtocolAndItsHeaders(t *testing.T) {
	for sent, least := range map[string]int64{
		Preface: http2Bytes, "GET /" + strings.Repeat("k", 10<<10): 10<<10 - shortHeaderBytes,
	} {
		l := newListener(nil, 1)
		c := pipeTo(t, l, sent, "\x00")
		open := l.Pool.Waits.Used()
		_ = c.Close()
		if closed := l.Pool.Waits.Used(); open < connBytes+least || closed != 0 {
			t.Errorf("%.20q holds %d bytes, and %d once it is closed", sent, open, closed)
		}
	}
}
