package httpapi

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"

	"github.com/settkv/sett/internal/front/listener"
)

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

// noteState is the server's ConnState. The server calls it before it reads the body of a request.
func noteState(nc net.Conn, state http.ConnState) {
	if c, ok := nc.(*listener.Conn); ok && (state == http.StateActive || state == http.StateIdle) {
		c.SetActive(state == http.StateActive)
	}
}

type connKey struct{}

// withConn is the server's ConnContext.
func withConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, c)
}

// http2Conn returns the connection of a request over HTTP/2, or nil.
func http2Conn(r *http.Request) *listener.Conn {
	if r.ProtoMajor < 2 {
		return nil
	}
	c, _ := r.Context().Value(connKey{}).(*listener.Conn)
	return c
}

// headerBytes estimates the memory of a request's target and headers.
func headerBytes(r *http.Request) int {
	n := len(r.RequestURI)
	for name, values := range r.Header {
		for _, v := range values {
			n += len(name) + len(v) + listener.FieldBytes
		}
	}
	for name := range r.Trailer {
		n += len(name) + listener.FieldBytes
	}
	return n
}
