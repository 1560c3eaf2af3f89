package listener

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"time"
)

// IdleTimeout is how long a connection may be idle.
const IdleTimeout = 2 * time.Minute

type connKey struct{}

// WithConn returns the context for the requests of c. An HTTP server calls it in its ConnContext.
func WithConn(ctx context.Context, c *Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// HTTP2Conn returns the connection of a request over HTTP/2, or nil.
func HTTP2Conn(r *http.Request) *Conn {
	if r.ProtoMajor < 2 {
		return nil
	}
	return ConnOf(r)
}

// ConnOf returns the connection of a request, or nil if it has passed no Listener.
func ConnOf(r *http.Request) *Conn {
	c, _ := r.Context().Value(connKey{}).(*Conn)
	return c
}

// NoteState is the ConnState of an HTTP server whose connections are or embed a *Conn. The server calls it before it
// reads the body of a request.
func NoteState(nc net.Conn, state http.ConnState) {
	if c, ok := nc.(interface{ SetActive(bool) }); ok && (state == http.StateActive || state == http.StateIdle) {
		c.SetActive(state == http.StateActive)
	}
}

// NewServer returns a server of both versions of HTTP for connections of type *Conn, with the limits that those expect.
func NewServer(handler http.Handler, maxStreams int, log *slog.Logger) *http.Server {
	srv := &http.Server{
		ReadHeaderTimeout: DefaultHeaderTimeout,
		IdleTimeout:       IdleTimeout,
		MaxHeaderBytes:    MaxHeaderBytes,
		ConnState:         NoteState,
		ConnContext: func(ctx context.Context, nc net.Conn) context.Context {
			c, _ := nc.(*Conn)
			return WithConn(ctx, c)
		},
		// The handler serves OPTIONS *, too.
		DisableGeneralOptionsHandler: true,
		ErrorLog:                     slog.NewLogLogger(log.Handler(), slog.LevelDebug),
	}
	srv.Protocols = new(http.Protocols)
	srv.Protocols.SetHTTP1(true)
	srv.Protocols.SetUnencryptedHTTP2(true) // a Conn hides TLS from the server
	// The server sends no pings, which a watcher that has stopped reading would miss. TCP finds dead clients.
	srv.HTTP2 = &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReadFrameSize:              MaxFrameBytes,
		MaxDecoderHeaderTableSize:     HeaderTableBytes,
		MaxReceiveBufferPerConnection: WindowBytes,
		MaxReceiveBufferPerStream:     UploadWindowBytes,
	}
	srv.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ProtoMajor > 1 {
			// No account counts the unread body of a stream that its client has reset. A deadline that is set after the
			// reset would keep it in memory until that passes.
			defer r.Body.Close()
		}
		handler.ServeHTTP(w, r)
	})
	return srv
}

// RequestHeaderBytes estimates the memory of a request's target and headers.
func RequestHeaderBytes(r *http.Request) int {
	n := len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v) + FieldBytes
		}
	}
	for name := range r.Trailer {
		n += len(name) + FieldBytes
	}
	return n
}

// WithProtocols returns a copy of cfg, which may be nil, that chooses the first of protocols that a client offers.
func WithProtocols(cfg *tls.Config, protocols ...string) *tls.Config {
	if cfg = cfg.Clone(); cfg == nil {
		return nil
	}
	forClient := cfg.GetConfigForClient
	cfg.NextProtos = protocols
	cfg.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if below, ok := hello.Conn.(*boundedConn); ok {
			below.offersHTTP1 = slices.Contains(hello.SupportedProtos, "http/1.1")
		}
		if forClient == nil {
			return nil, nil //nolint:nilnil // crypto/tls then keeps its configuration
		}
		current, err := forClient(hello)
		return WithProtocols(current, protocols...), err
	}
	return cfg
}

// OffersHTTP1 reports whether the client has offered HTTP/1.1 in its TLS handshake. It is valid after the first Read, and
// needs a configuration from WithProtocols.
func (c *Conn) OffersHTTP1() bool {
	t, ok := c.Conn.(*tlsConn)
	return ok && t.below.offersHTTP1
}
