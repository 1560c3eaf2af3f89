package bench

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"

	"github.com/settkv/sett/kv"
)

// maxProblemBytes is the part of an error response that is reported.
const maxProblemBytes = 512

// httpConn sends one request after another over one connection of HTTP/1.1. It does not retry.
type httpConn struct {
	base      string      // the URL before a key, or before a method of the gateway
	header    http.Header // of every request
	transport interface {
		http.RoundTripper
		CloseIdleConnections()
	}
}

func newHTTP(t Target, path string) *httpConn {
	c := &httpConn{base: t.Endpoints[0] + path, header: http.Header{}}
	if t.Token != "" {
		c.header.Set("Authorization", "Bearer "+t.Token)
	}
	if t.API == BareHTTP {
		c.transport = &bareTransport{tls: t.TLS, timeout: t.timeout()}
		return c
	}
	var http1 http.Protocols
	http1.SetHTTP1(true)
	c.transport = &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: t.TLS.Clone(), Protocols: &http1, DisableCompression: true}
	return c
}

func (c *httpConn) put(ctx context.Context, key string, value []byte) error {
	return c.do(ctx, http.MethodPut, escaped(key), bytes.NewReader(value), io.Discard)
}

func (c *httpConn) get(ctx context.Context, key string, level kv.Consistency) error {
	query := ""
	if level != kv.Linearizable {
		query = "?consistency=" + level.String()
	}
	err := c.do(ctx, http.MethodGet, escaped(key)+query, nil, io.Discard)
	if errors.Is(err, kv.ErrNotFound) {
		return absent(key)
	}
	return err
}

func escaped(key string) string { return (&url.URL{Path: key}).EscapedPath() }

func (c *httpConn) do(ctx context.Context, method, path string, body io.Reader, response io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return err
	}
	req.Header = c.header
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		c.close()
		return err
	}
	defer resp.Body.Close()
	var problem []byte
	if resp.StatusCode/100 != 2 {
		problem, _ = io.ReadAll(io.LimitReader(resp.Body, maxProblemBytes)) // the status is reported in any case
	}
	if _, err = io.Copy(response, resp.Body); err != nil || resp.Close {
		c.close()
	}
	switch {
	case resp.StatusCode/100 == 2:
		return err
	case resp.StatusCode == http.StatusNotFound && method == http.MethodGet:
		return kv.ErrNotFound
	}
	return fmt.Errorf("%s: status %d: %#q", method, resp.StatusCode, bytes.TrimSpace(problem))
}

func (c *httpConn) close() { c.transport.CloseIdleConnections() }

// bareTransport writes a request and reads its response in the caller's goroutine. It uses no proxy. The caller must read
// each body to its end, and close the connection after an error.
type bareTransport struct {
	tls     *tls.Config
	timeout time.Duration
	conn    net.Conn // nil until the next request
	r       *bufio.Reader
	w       *bufio.Writer
}

func (t *bareTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.conn == nil {
		dial := new(net.Dialer).DialContext
		if req.URL.Scheme == "https" {
			dial = (&tls.Dialer{Config: t.tls}).DialContext
		}
		conn, err := dial(req.Context(), "tcp", net.JoinHostPort(req.URL.Hostname(), cmp.Or(req.URL.Port(), req.URL.Scheme)))
		if err != nil {
			return nil, err
		}
		t.conn, t.r, t.w = conn, bufio.NewReader(conn), bufio.NewWriter(conn)
	}
	if err := cmp.Or(t.conn.SetDeadline(time.Now().Add(t.timeout)), req.Write(t.w), t.w.Flush()); err != nil {
		return nil, err
	}
	return http.ReadResponse(t.r, req)
}

func (t *bareTransport) CloseIdleConnections() {
	if t.conn != nil {
		_ = t.conn.Close() // the connection is not used any more
		t.conn = nil
	}
}
