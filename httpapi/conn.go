package httpapi

import (
	"context"
	"net"
	"net/http"

	"github.com/settkv/sett/internal/front/listener"
)

// noteState is the server's ConnState. The server calls it before it reads the body of a request.
func noteState(nc net.Conn, state http.ConnState) {
	if c, ok := nc.(*listener.Conn); ok && (state == http.StateActive || state == http.StateIdle) {
		c.SetActive(state == http.StateActive)
	}
}

// withConn is the server's ConnContext.
func withConn(ctx context.Context, nc net.Conn) context.Context {
	c, _ := nc.(*listener.Conn)
	return listener.WithConn(ctx, c)
}

// http2Conn returns the connection of a request over HTTP/2, or nil.
func http2Conn(r *http.Request) *listener.Conn { return listener.HTTP2Conn(r) }
