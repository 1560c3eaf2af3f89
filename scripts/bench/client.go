package main

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"
)

const clientTimeout = 10 * time.Second

// client sends one request after another over one connection. It has no goroutines, unlike net/http's client, because the
// load shares the CPU cores with the nodes.
type client struct {
	host   string
	access *access  // nil if the cluster is open
	conn   net.Conn // nil until the next request
	r      *bufio.Reader
	w      *bufio.Writer
}

func newClient(url string, a *access) *client {
	_, host, _ := strings.Cut(url, "://")
	return &client{host: host, access: a}
}

// access is what a client needs for a secured cluster.
type access struct {
	tls   *tls.Config
	token string
}

func (c *client) close() {
	if c.conn != nil {
		_ = c.conn.Close() // an error has no effect: the connection is not used any more
		c.conn = nil
	}
}

// do sends one request, with value as the body of a PUT, and reads the whole response. 404 for a missing key counts as
// success.
func (c *client) do(method, target string, value []byte) error {
	status, err := c.exchange(method, target, value)
	if err != nil {
		c.close()
		return err
	}
	if status >= 400 && status != http.StatusNotFound {
		return fmt.Errorf("status %d", status)
	}
	return nil
}

func (c *client) exchange(method, target string, value []byte) (status int, err error) {
	if c.conn == nil {
		conn, err := net.DialTimeout("tcp", c.host, clientTimeout)
		if err != nil {
			return 0, err
		}
		if c.access != nil {
			conn = tls.Client(conn, c.access.tls)
		}
		c.conn, c.r, c.w = conn, bufio.NewReader(conn), bufio.NewWriter(conn)
	}
	if err := c.conn.SetDeadline(time.Now().Add(clientTimeout)); err != nil {
		return 0, err
	}
	// If a write fails, Flush returns the error.
	_, _ = fmt.Fprintf(c.w, "%s %s HTTP/1.1\r\nHost: %s\r\n", method, target, c.host)
	if c.access != nil {
		_, _ = fmt.Fprintf(c.w, "Authorization: Bearer %s\r\n", c.access.token)
	}
	if method == http.MethodPut {
		_, _ = fmt.Fprintf(c.w, "Content-Length: %d\r\n\r\n", len(value))
		_, _ = c.w.Write(value)
	} else {
		_, _ = c.w.WriteString("\r\n")
	}
	if err := c.w.Flush(); err != nil {
		return 0, err
	}
	resp, err := http.ReadResponse(c.r, &http.Request{Method: method})
	if err != nil {
		return 0, err
	}
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0, err
	}
	if err := resp.Body.Close(); err != nil {
		return 0, err
	}
	if resp.Close {
		c.close()
	}
	return resp.StatusCode, nil
}
