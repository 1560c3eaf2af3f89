package listener

import (
	"bufio"
	"crypto/tls"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/settkv/sett/kv"
)

// testTLS returns the settings of a server with a certificate for loopback, and those of its clients.
func testTLS() (server, client *tls.Config) {
	s := httptest.NewTLSServer(nil)
	defer s.Close()
	return &tls.Config{Certificates: s.TLS.Certificates, NextProtos: []string{"h2", "http/1.1"}},
		&tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2", "http/1.1"}}
}

// newListener returns a listener without a socket, in a pool of its own. Its rejections are the text of their error.
func newListener(cfg *tls.Config, maxConns int) *Listener {
	pool := NewPool(Config{
		MaxConns: maxConns, Connect: func(net.Addr) (func(), *kv.Error) { return func() {}, nil },
		HeaderTimeout: time.Hour, ProgressTimeout: time.Hour, Logger: slog.New(slog.DiscardHandler),
	})
	return &Listener{Pool: pool, TLS: cfg, RejectTLS: cfg, Stopping: func() bool { return false }, Reject: func(w io.Writer, why *kv.Error) error {
		_, err := io.WriteString(w, why.Msg)
		return err
	}}
}

// serve runs an HTTP server on l and a loopback port, and returns host:port.
func serve(t *testing.T, l *Listener) string {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	l.Listener, s.Listener = s.Listener, l
	s.Start()
	t.Cleanup(func() {
		s.Close()
		l.Wait()
	})
	return l.Addr().String()
}

func dial(t *testing.T, addr string) net.Conn {
	t.Helper()
	c, err := new(net.Dialer).DialContext(t.Context(), "tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if err := c.SetDeadline(time.Now().Add(15 * time.Second)); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestListenersShareTheConnectionLimit(t *testing.T) {
	first, second := newListener(nil, 1), newListener(nil, 1)
	second.Pool = first.Pool
	get := func(c net.Conn) string {
		_, _ = io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n") // if it fails, so does the read
		line, _ := bufio.NewReader(c).ReadString('\n')
		return line
	}
	if got := get(dial(t, serve(t, first))); !strings.HasPrefix(got, "HTTP/1.1 404") {
		t.Fatalf("within the limit: %q", got)
	}
	if got := get(dial(t, serve(t, second))); got != errConnections.Msg {
		t.Errorf("beyond the limit: %q", got)
	}
	if p := first.Pool; p.Open() != 1 || p.Rejected() != 1 {
		t.Errorf("%d connections are open, %d were rejected", p.Open(), p.Rejected())
	}
}

func TestSilentConnectionsDoNotKeepOutTheNextRejection(t *testing.T) {
	l := newListener(nil, 1)
	began, end := make(chan struct{}), make(chan struct{})
	l.Overflow = func(io.Reader) Responder {
		began <- struct{}{}
		<-end // no rejection ends by itself, however slow the machine is
		return l.Reject
	}
	addr := serve(t, l)
	release := sync.OnceFunc(func() { close(end) })
	defer release()
	dial(t, addr) // fills the pool
	var conns []net.Conn
	for i := range maxRejecting + 1 {
		conns = append(conns, dial(t, addr))
		select {
		case <-began:
		case <-time.After(time.Minute):
			t.Fatalf("connection %d gets no rejection", i)
		}
	}
	if got, err := io.ReadAll(conns[0]); len(got) > 0 || err != nil {
		t.Errorf("the oldest connection is not closed: %q, %v", got, err)
	}
	release()
	if got, err := io.ReadAll(conns[maxRejecting]); string(got) != errConnections.Msg {
		t.Errorf("the newest connection: %q, %v", got, err)
	}
}

// TestHTTP2HasNoTimeForItsHeaders: the first byte of a connection starts the time for the headers
// over HTTP/1 only.
func TestHTTP2HasNoTimeForItsHeaders(t *testing.T) {
	for first, want := range map[string]bool{Preface: false, "PUT /v1/kv/a": true} {
		c := &deadlineConn{first: first}
		if _, err := newListener(nil, 1).newConn(c, func() {}).Read(make([]byte, len(Preface))); err != nil {
			t.Fatal(err)
		}
		if c.timed != want {
			t.Errorf("%q: a deadline was set: %v", first, c.timed)
		}
	}
}

// deadlineConn delivers first and notices a read deadline.
type deadlineConn struct {
	net.Conn
	first string
	timed bool
}

func (c *deadlineConn) Read(p []byte) (int, error) { return copy(p, c.first), nil }

func (c *deadlineConn) SetReadDeadline(at time.Time) error {
	c.timed = !at.IsZero()
	return nil
}
