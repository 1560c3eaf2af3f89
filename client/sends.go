package client

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync/atomic"
	"time"
)

// sends counts how often an HTTP client has sent one request. net/http sends a request again without telling the caller:
// over HTTP/1.1 if it has an Idempotency-Key and a reused connection breaks, over HTTP/2 after some resets of its stream,
// and after a redirect. An earlier copy may have been applied.
type sends struct {
	// traced is true if the transport reports its connections.
	traced atomic.Bool
	count  atomic.Int32
}

// trace returns the context for the request.
func (s *sends) trace(ctx context.Context) context.Context {
	began := time.Now()
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { s.traced.Store(true) },
		GotConn: func(info httptrace.GotConnInfo) {
			if s.count.Add(1) > 1 && time.Since(began) > onceBudget && info.Conn != nil {
				// The cluster could apply this copy a second time. Canceling the request would not stop it in time.
				_ = info.Conn.Close()
			}
		},
	})
}

func (s *sends) resent() bool { return s.count.Load() > 1 }

// left reports whether some of a request that failed with err may have left this machine.
func (s *sends) left(transport http.RoundTripper, err error) bool {
	if s.count.Load() > 0 {
		return s.resent() || !refusedCertificate(err) && !closedAtOnce(err)
	}
	if _, standard := transport.(*http.Transport); standard || transport == nil || s.traced.Load() {
		return false
	}
	// The caller's transport does not support httptrace, so only its error can tell.
	var op *net.OpError
	return !errors.As(err, &op) || op.Op != "dial"
}

// refusedCertificate reports whether the node has ended the TLS handshake because of the client's certificate, and so has read
// no request. With TLS 1.3, a client learns that only after it has begun to send.
func refusedCertificate(err error) bool {
	// The alerts of RFC 8446: bad, unsupported, revoked, expired and unknown certificate, unknown authority, certificate required.
	alerts := []tls.AlertError{42, 43, 44, 45, 46, 48, 116}
	var op *net.OpError
	// crypto/tls doesn't export the type of an alert that it has received, so only the texts can be compared.
	return errors.As(err, &op) && slices.ContainsFunc(alerts, func(a tls.AlertError) bool { return a.Error() == op.Err.Error() })
}

// closedAtOnce reports whether a connection of HTTP/2 ended before its first request. net/http doesn't export that error, and
// drops its cause.
func closedAtOnce(err error) bool {
	return strings.HasSuffix(err.Error(), "http2: client conn could not be established")
}

// maxRedirects is the limit of net/http's default policy.
const maxRedirects = 10

// withSafeRedirects returns a copy of h that follows a redirect only if the method and the query stay the same. After
// status 301, 302 or 303, net/http turns a write into a GET, whose success would pass for that of the write.
func withSafeRedirects(h *http.Client) *http.Client {
	safe := *h
	safe.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		switch {
		case next.Method != via[0].Method || next.URL.RawQuery != via[0].URL.RawQuery:
		case h.CheckRedirect != nil:
			return h.CheckRedirect(next, via)
		case len(via) < maxRedirects:
			return nil
		}
		return http.ErrUseLastResponse
	}
	return &safe
}
