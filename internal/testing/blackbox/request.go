package blackbox

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"time"
)

// Request is an HTTP request to a node.
type Request struct {
	Method, Path string
	Header       http.Header
	Body         string
	// Stream replaces Body, unless it is nil.
	Stream io.Reader
	// NoRetry keeps the transport from sending the body again by itself.
	NoRetry bool
}

// Header returns a header of names and values in turn.
func Header(pairs ...string) http.Header {
	h := http.Header{}
	for pair := range slices.Chunk(pairs, 2) {
		h.Set(pair[0], pair[1])
	}
	return h
}

// Open sends r to the node at the URL base, and returns when the header of the response has arrived. The caller must
// close the body.
func (r Request) Open(ctx context.Context, c *http.Client, base string) (*http.Response, error) {
	body := r.Stream
	if body == nil {
		body = strings.NewReader(r.Body)
	}
	req, err := http.NewRequestWithContext(ctx, r.Method, base+r.Path, body)
	if err != nil {
		return nil, err
	}
	if r.Header != nil {
		req.Header = r.Header
	}
	if r.NoRetry {
		req.GetBody = nil
	}
	return c.Do(req)
}

// Send is like Open, but reads the whole response.
func (r Request) Send(ctx context.Context, c *http.Client, base string) (Response, error) {
	resp, err := r.Open(ctx, c, base)
	if err != nil {
		return Response{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		err = fmt.Errorf("%s %s: read response: %w", r.Method, base+r.Path, err)
	}
	return Response{Status: resp.StatusCode, Header: resp.Header, Body: body}, err
}

// Response is an HTTP response with its whole body.
type Response struct {
	Status int
	Header http.Header
	Body   []byte
}

// String returns the status and the body.
func (a Response) String() string { return fmt.Sprintf("%d %s", a.Status, bytes.TrimSpace(a.Body)) }

// OK reports whether the status is 2xx.
func (a Response) OK() bool { return a.Status/100 == 2 }

// Unavailable reports whether the status is 503 or 504, which an election causes.
func (a Response) Unavailable() bool {
	return a.Status == http.StatusServiceUnavailable || a.Status == http.StatusGatewayTimeout
}

// Has reports whether the body contains text.
func (a Response) Has(text string) bool { return bytes.Contains(a.Body, []byte(text)) }

// Send sends a request through Client. header has names and values in turn.
func Send(ctx context.Context, method, url, body string, header ...string) (Response, error) {
	return Request{Method: method, Header: Header(header...), Body: body}.Send(ctx, Client(), url)
}

// Call is like Send, but also returns an error unless the status is 2xx. It returns the body in both cases.
func Call(ctx context.Context, method, url, body string, header ...string) ([]byte, error) {
	a, err := Send(ctx, method, url, body, header...)
	if err == nil && !a.OK() {
		err = fmt.Errorf("%s %s: %v", method, url, a)
	}
	return a.Body, err
}

// Fetch is Call for a request without a body. It waits at most 5 s.
func Fetch(ctx context.Context, method, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return Call(ctx, method, url, "")
}
