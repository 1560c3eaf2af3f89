package httpapi

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

var errConnections = kv.NotApplied(kv.CodeOverloaded, "this node has reached max-connections; close some or use another node")

// writeRefusal answers a connection with a problem. The request is not read, so it is certainly not applied.
func writeRefusal(c net.Conn, why *kv.Error) error {
	p := wire.NewProblem(why)
	body, err := wire.Marshal(p)
	if err != nil {
		return err
	}
	body = append(body, '\n')
	h := protection.Clone()
	h.Set("Content-Type", wire.ProblemType)
	if p.Status == http.StatusTooManyRequests {
		h.Set("Retry-After", "1")
	}
	return (&http.Response{
		StatusCode: p.Status, ProtoMajor: 1, ProtoMinor: 1, Close: true, Header: h,
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}).Write(c)
}

// maxRefusing bounds the goroutines that send the refusal. Further connections are closed without an answer.
const maxRefusing = 32

// limitListener bounds the open connections. It answers and closes a connection beyond the limit at once. Otherwise that
// connection would wait in the backlog until another one is closed.
type limitListener struct {
	net.Listener
	s        *Server
	refusing sync.WaitGroup

	mu      sync.Mutex
	conns   int
	waiting int // goroutines that send a refusal
}

// Accept implements net.Listener.
func (l *limitListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		l.mu.Lock()
		refusal := errConnections
		if l.conns < l.s.cfg.MaxConns {
			refusal = l.s.callers.connect(c.RemoteAddr())
		}
		polite := refusal != nil && l.waiting < maxRefusing
		switch {
		case refusal == nil:
			l.conns++
		case polite:
			l.waiting++
			l.refusing.Add(1)
		}
		l.mu.Unlock()
		if refusal == nil {
			l.s.metrics.connections.Inc()
			return l.s.newConn(c, func() { l.release(c.RemoteAddr()) }), nil
		}
		l.s.metrics.refused.Inc()
		if polite {
			go l.turnAway(c, refusal)
		} else {
			_ = c.Close()
		}
	}
}

// turnAway answers a connection beyond a limit and closes it.
func (l *limitListener) turnAway(c net.Conn, why *kv.Error) {
	defer l.refusing.Done()
	defer func() {
		l.mu.Lock()
		l.waiting--
		l.mu.Unlock()
	}()
	defer func() { _ = c.Close() }()
	client := c
	if l.s.cfg.TLS != nil {
		client = newTLSConn(c, onlyHTTP1(l.s.cfg.TLS), refusalTime)
	}
	// A client may drop an answer that comes before its request. After an error, the refusal fails too or does no harm.
	_ = client.SetDeadline(time.Now().Add(refusalTime))
	_, _ = client.Read(make([]byte, 1))
	refuse(client, why)
}

// onlyHTTP1 returns a copy of cfg that doesn't offer HTTP/2. cfg may be nil.
func onlyHTTP1(cfg *tls.Config) *tls.Config {
	if cfg = cfg.Clone(); cfg == nil {
		return nil
	}
	cfg.NextProtos = nil
	if forClient := cfg.GetConfigForClient; forClient != nil {
		cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			c, err := forClient(hello)
			return onlyHTTP1(c), err
		}
	}
	return cfg
}

// refusalTime is how long a client has to receive a refusal.
const refusalTime = time.Second

// refuse sends a refusal. The caller must close c.
func refuse(c net.Conn, why *kv.Error) {
	if c.SetWriteDeadline(time.Now().Add(refusalTime)) == nil && writeRefusal(c, why) == nil {
		awaitClose(c)
	}
}

// awaitClose stops sending and then reads for a moment. Closing a socket with unread bytes resets the connection, and the
// reset can overtake the answer.
func awaitClose(c net.Conn) {
	if closeWrite(c) == nil && c.SetReadDeadline(time.Now().Add(refusalTime)) == nil {
		_, _ = io.CopyN(io.Discard, c, 64<<10)
	}
}

func (l *limitListener) release(addr net.Addr) {
	l.s.callers.disconnect(addr)
	l.mu.Lock()
	l.conns--
	l.mu.Unlock()
	l.s.metrics.connections.Dec()
}

// wait blocks until every refusal has been sent.
func (l *limitListener) wait() { l.refusing.Wait() }
