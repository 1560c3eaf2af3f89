package peer

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"
)

const (
	// maxCallConns bounds the connections for calls to one node. Further calls wait for a free connection.
	maxCallConns = 8
	// callIdle is how long an unused connection for calls stays open. The accepting node keeps it open for
	// longer, so that no call uses a connection while it is being closed.
	callIdle = 30 * time.Second
	// callHeaderTimeout bounds the time in which the headers of a call must arrive.
	callHeaderTimeout = 10 * time.Second
)

type (
	targetKey struct{}
	callerKey struct{}
)

// ServeCalls responds to the calls of other nodes with h until the streams of kind Calls are closed. It returns
// when all handlers have returned.
func (p *Port) ServeCalls(h http.Handler) {
	srv := &http.Server{
		Handler: h, ReadHeaderTimeout: callHeaderTimeout, IdleTimeout: 2 * callIdle,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, callerKey{}, c) },
		ErrorLog:    slog.NewLogLogger(p.cfg.Logger.Handler(), slog.LevelDebug),
	}
	_ = srv.Serve(p.streams[Calls])        // returns when the streams are closed
	_ = srv.Shutdown(context.Background()) // waits for the handlers; the connections are closed already
}

// CallerCluster returns the id of the cluster that the caller belonged to when it connected, or "" if it
// belonged to none.
func CallerCluster(r *http.Request) string {
	c, _ := r.Context().Value(callerKey{}).(*conn)
	if c == nil {
		return ""
	}
	return c.cluster
}

// RoundTrip sends a request to another node. It changes the host in the request's URL. It returns an error of
// Streams.Dial unchanged.
func (p *Port) RoundTrip(to Target, req *http.Request) (*http.Response, error) {
	// http.Transport keeps idle connections by host. The host is the server's id, so that no call reaches
	// another server that has taken over the address.
	req.URL.Scheme, req.URL.Host = "http", cmp.Or(to.Server, to.Addr)
	req = req.WithContext(context.WithValue(req.Context(), targetKey{}, to))
	return p.calls.current().RoundTrip(req)
}

// callTransport holds the connections for calls. It replaces them when this node's cluster id changes, because
// each connection's handshake has named the old one.
type callTransport struct {
	port *Port

	mu        sync.Mutex
	cluster   string
	transport *http.Transport
}

func (t *callTransport) current() *http.Transport {
	cluster := t.port.cfg.ClusterID()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.transport != nil && t.cluster == cluster {
		return t.transport
	}
	if t.transport != nil {
		t.transport.CloseIdleConnections() // connections in use are closed once they are idle
	}
	t.cluster = cluster
	t.transport = &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			to, _ := ctx.Value(targetKey{}).(Target)
			return t.port.streams[Calls].Dial(ctx, to)
		},
		MaxConnsPerHost: maxCallConns, MaxIdleConnsPerHost: maxCallConns, IdleConnTimeout: callIdle, DisableCompression: true,
	}
	return t.transport
}
