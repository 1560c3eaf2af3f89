package httpapi

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"

	"github.com/settkv/sett/internal/listener"
	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/wire"
)

// writeRejection writes a problem as the HTTP/1 response of a connection that the listener rejects.
func writeRejection(w io.Writer, why *kv.Error) error {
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
	}).Write(w)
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
