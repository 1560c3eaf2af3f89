package peer

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/faultnet"
)

const patience = 20 * time.Second

// lockedBuffer collects log output.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

// testPort is a port on a network with faults, at its server id with the port 70.
type testPort struct {
	*Port
	log     *lockedBuffer
	mu      sync.Mutex
	cluster string
}

func (p *testPort) join(cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cluster = cluster
}

// newPort opens a port on a network with faults. Its address is its server id with the port 70.
func newPort(t testing.TB, nw *faultnet.Network, id, cluster string, secrets ...[]byte) *testPort {
	t.Helper()
	trust, err := Trust(secrets)
	if err != nil {
		t.Fatal(err)
	}
	l, err := nw.Listen(id, id+":70")
	if err != nil {
		t.Fatal(err)
	}
	p := &testPort{cluster: cluster, log: &lockedBuffer{}}
	p.Port = Open(Config{
		ServerID: id, Addr: id + ":70", Listener: l, Dial: l.DialContext, TLS: trust, Logger: slog.New(slog.NewTextHandler(p.log, nil)),
		ClusterID: func() string {
			p.mu.Lock()
			defer p.mu.Unlock()
			return p.cluster
		},
	})
	t.Cleanup(func() { _ = p.Close() })
	return p
}

func at(id string) Target { return Target{Server: id, Addr: id + ":70"} }

func within(t testing.TB, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), d)
	t.Cleanup(cancel)
	return ctx
}

// acceptAll returns a channel with the accepted connections of a kind.
func acceptAll(s *Streams) <-chan net.Conn {
	accepted := make(chan net.Conn, 2048)
	go func() {
		for {
			c, err := s.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	return accepted
}

func next(t *testing.T, accepted <-chan net.Conn) net.Conn {
	t.Helper()
	select {
	case c := <-accepted:
		return c
	case <-time.After(patience):
		t.Fatal("no connection was accepted")
		return nil
	}
}

func TestHandshake(t *testing.T) {
	for _, tt := range []struct {
		name              string
		kinds             []Kind
		theirs, ours      string // cluster ids
		to                Target
		rejection, logged string
	}{
		{"same cluster", []Kind{Raft, Requests, Calls}, "A", "A", at("b"), "", ""},
		{"another cluster", []Kind{Raft, Requests, Calls}, "A", "B", at("b"), "another cluster", "from another cluster"},
		{"acceptor without a cluster", []Kind{Raft, Requests}, "A", "", at("b"), "another cluster, or to none", "belongs to no cluster yet"},
		{"dialer without a cluster", []Kind{Raft, Requests}, "", "B", at("b"), "no cluster yet", ""},
		{"address of another server", []Kind{Raft, Requests, Calls}, "A", "A", Target{Server: "c", Addr: "b:70"}, "server b responds", "meant for another server"},
		{"any server", []Kind{Raft, Requests}, "A", "A", Target{Addr: "b:70"}, "server b responds", "meant for another server"},
		{"calls to any server", []Kind{Calls}, "A", "A", Target{Addr: "b:70"}, "", ""},
		{"calls to no cluster", []Kind{Calls}, "A", "", at("b"), "", ""},
		{"calls from no cluster", []Kind{Calls}, "", "B", Target{Addr: "b:70"}, "", ""},
	} {
		for _, kind := range tt.kinds {
			t.Run(tt.name+"/"+kind.String(), func(t *testing.T) {
				nw := faultnet.New(1)
				a, b := newPort(t, nw, "a", tt.theirs), newPort(t, nw, "b", tt.ours)
				accepted := acceptAll(b.Streams(kind))
				c, err := a.Streams(kind).Dial(t.Context(), tt.to)
				if tt.rejection != "" {
					if err == nil || !strings.Contains(err.Error(), tt.rejection) || tt.theirs != "" && !errors.Is(err, kv.ErrConflict) {
						t.Errorf("dial: %v, want %q", err, tt.rejection)
					}
					if !strings.Contains(b.log.String(), tt.logged) || len(accepted) > 0 {
						t.Errorf("%d accepted, log %s, want %q", len(accepted), b.log, tt.logged)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				if _, err := c.Write([]byte("x")); err != nil {
					t.Fatal(err)
				}
				got := make([]byte, 1)
				if _, err := io.ReadFull(next(t, accepted), got); err != nil || got[0] != 'x' {
					t.Fatalf("%q, %v", got, err)
				}
			})
		}
	}
}

func TestRejectionLogIsRateLimited(t *testing.T) {
	nw := faultnet.New(1)
	a, b := newPort(t, nw, "a", "A"), newPort(t, nw, "b", "B")
	for range 50 {
		if _, err := a.Streams(Raft).Dial(t.Context(), at("b")); err == nil {
			t.Fatal("accepted")
		}
	}
	if n := strings.Count(b.log.String(), "\n"); n != 1 {
		t.Errorf("%d lines:\n%s", n, b.log)
	}
}

// TestSilentAndGarbageConnections: connections without a valid handshake are closed, and don't block other
// nodes.
func TestSilentAndGarbageConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw := faultnet.New(1)
		a, b := newPort(t, nw, "a", "A"), newPort(t, nw, "b", "A")
		acceptAll(b.Streams(Raft))
		outsider, err := nw.Listen("outsider", "outsider:1")
		if err != nil {
			t.Fatal(err)
		}
		var silent []net.Conn
		for i := range 3 * maxGreeting {
			c, err := outsider.Dial("b:70", time.Second)
			if err != nil {
				t.Fatal(err)
			}
			if i%3 == 0 {
				_, _ = c.Write(bytes.Repeat([]byte{0xff}, 1000)) // garbage
			} else {
				_, _ = c.Write([]byte(magic)) // and then silence
				silent = append(silent, c)
			}
			synctest.Wait() // so that the backlog does not fill up
		}
		began := time.Now()
		if _, err := a.Streams(Raft).Dial(t.Context(), at("b")); err != nil {
			t.Errorf("a good node is kept out: %v", err)
		}
		if took := time.Since(began); took > handshakeTimeout/2 {
			t.Errorf("a good node had to wait for %v", took)
		}
		_ = silent[0].SetReadDeadline(time.Now().Add(patience))
		if _, err := silent[0].Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("the first silent connection: %v", err)
		}
	})
}

// TestKindsHaveLimitsOfTheirOwn opens the maximum of connections of one kind. Connections of the other kinds
// still succeed. After one is closed, another of its kind succeeds.
func TestKindsHaveLimitsOfTheirOwn(t *testing.T) {
	nw := faultnet.New(1)
	a, b := newPort(t, nw, "a", "A"), newPort(t, nw, "b", "A")
	for _, kind := range []Kind{Calls, Requests, Raft} {
		accepted := acceptAll(b.Streams(kind))
		var last net.Conn
		for range b.Streams(kind).limit {
			if _, err := a.Streams(kind).Dial(t.Context(), at("b")); err != nil {
				t.Fatalf("%s: %v", kind, err)
			}
			last = next(t, accepted)
		}
		if _, err := a.Streams(kind).Dial(t.Context(), at("b")); !errors.Is(err, errFull) {
			t.Errorf("%s: one too many: %v", kind, err)
		}
		_ = last.Close()
		if _, err := a.Streams(kind).Dial(t.Context(), at("b")); err != nil {
			t.Errorf("%s: after one was closed: %v", kind, err)
		}
		next(t, accepted)
	}
}

// TestHandshakeWaitsForAccept: while Accept was not called for a kind, only dialers of that kind wait.
func TestHandshakeWaitsForAccept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		nw := faultnet.New(1)
		a, b := newPort(t, nw, "a", "A"), newPort(t, nw, "b", "A")
		acceptAll(b.Streams(Calls))
		dialed := make(chan error, 1)
		go func() {
			_, err := a.Streams(Raft).Dial(context.Background(), at("b"))
			dialed <- err
		}()
		if _, err := a.Streams(Calls).Dial(t.Context(), at("b")); err != nil {
			t.Error(err)
		}
		select {
		case err := <-dialed:
			t.Fatalf("the handshake ended before anybody accepts: %v", err)
		case <-time.After(50 * time.Millisecond):
		}
		acceptAll(b.Streams(Raft))
		if err := <-dialed; err != nil {
			t.Error(err)
		}
	})
}

// TestConnectionsToOldAddressesAreClosed moves a server. Connections to its old address are closed. Those to
// its new address, and to other servers, stay open.
func TestConnectionsToOldAddressesAreClosed(t *testing.T) {
	nw := faultnet.New(1)
	a, b, other := newPort(t, nw, "a", "A"), newPort(t, nw, "b", "A"), newPort(t, nw, "c", "A")
	closed := func(c net.Conn) bool {
		_ = c.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		_, err := c.Read(make([]byte, 1))
		return errors.Is(err, net.ErrClosed)
	}
	dial := func(kind Kind, to *testPort) net.Conn {
		t.Helper()
		acceptAll(to.Streams(kind))
		c, err := a.Streams(kind).Dial(t.Context(), Target{Server: to.cfg.ServerID, Addr: to.cfg.Addr})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	conns := []net.Conn{dial(Raft, b), dial(Requests, b), dial(Calls, b)}
	stays := dial(Raft, other)
	a.Moved("b", "b:70")
	for i, c := range conns {
		if closed(c) {
			t.Errorf("connection %d was closed though the server has not moved", i)
		}
	}
	a.Moved("b", "elsewhere:70")
	for i, c := range conns {
		if !closed(c) {
			t.Errorf("connection %d to the old address is open", i)
		}
	}
	if closed(stays) {
		t.Error("another server's connection was closed")
	}
}

// TestCallsNameTheClusterOfTheirTime: after a node has joined a cluster, it opens new connections for its
// calls. A call for one server never reaches another server at its address.
func TestCallsNameTheClusterOfTheirTime(t *testing.T) {
	nw := faultnet.New(1)
	a, b := newPort(t, nw, "a", ""), newPort(t, nw, "b", "")
	served := make(chan struct{})
	go func() {
		b.ServeCalls(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.WriteString(w, CallerCluster(r)+" "+r.RemoteAddr)
		}))
		close(served)
	}()
	call := func(to Target) (string, error) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "/x", nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := a.RoundTrip(to, req)
		if err != nil {
			return "", err
		}
		defer resp.Body.Close()
		body, err := io.ReadAll(resp.Body)
		return string(body), err
	}
	for _, cluster := range []string{"", "A", "A"} {
		a.join(cluster)
		for _, to := range []Target{at("b"), {Addr: "b:70"}} {
			if got, err := call(to); err != nil || !strings.HasPrefix(got, cluster+" ") {
				t.Errorf("in cluster %q: %q, %v", cluster, got, err)
			}
		}
	}
	// The other end of a connection closes a little later.
	for deadline := time.Now().Add(patience); nw.Connections("a", "b") != 2; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatalf("%d connections, want one to the server and one to its address", nw.Connections("a", "b"))
		}
	}
	if _, err := call(Target{Server: "c", Addr: "b:70"}); !errors.Is(err, kv.ErrConflict) {
		t.Errorf("a call for another server: %v", err)
	}
	_ = b.Close()
	select {
	case <-served:
	case <-time.After(patience):
		t.Error("ServeCalls goes on after Close")
	}
}

func FuzzHandshake(f *testing.F) {
	good, err := hello{Kind: Calls, Cluster: "c", From: "f"}.encode()
	if err != nil {
		f.Fatal(err)
	}
	f.Add(good)
	f.Add(encodeResponse(statusWrongServer, "x"))
	f.Add([]byte(magic))
	f.Add(append([]byte(magic), 1, 255, 0))
	f.Fuzz(func(t *testing.T, in []byte) {
		r := bytes.NewReader(in)
		if h, err := readHello(r); err == nil {
			again, err := h.encode()
			if err != nil || !bytes.Equal(again, in[:len(in)-r.Len()]) {
				t.Errorf("%q was read as %+v, which is written as %q, %v", in, h, again, err)
			}
		}
		r.Reset(in)
		if status, from, err := readResponse(r); err == nil {
			if again := encodeResponse(status, from); !bytes.Equal(again, in[:len(in)-r.Len()]) {
				t.Errorf("%q was read as %d, %q, which is written as %q", in, status, from, again)
			}
		}
	})
}
