package blackbox

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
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

// Client returns the client for requests that need no connections of their own. It is one of NewClient.
var Client = sync.OnceValue(NewClient)

// NewClient returns a client that follows no redirects and shares no connections with other
// clients. Its access is the one that the package comment describes.
func NewClient() *http.Client {
	t := access{Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: time.Second}).DialContext,
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     10 * time.Second,
	}}
	if file := os.Getenv("SETT_CACERT"); file != "" {
		t.TLSClientConfig, t.err = Trust(file)
	}
	return &http.Client{
		Transport:     t,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// Trust returns TLS settings that trust the authorities in PEM files, and no others.
func Trust(files ...string) (*tls.Config, error) {
	c := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS13}
	for _, f := range files {
		pem, err := os.ReadFile(f)
		if err != nil {
			return nil, fmt.Errorf("read authorities: %w", err)
		}
		if !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("%s has no certificate in PEM", f)
		}
	}
	return c, nil
}

type tokenKey struct{}

// WithToken returns a context whose requests carry token instead of SETT_TOKEN. With an empty token they carry none.
func WithToken(ctx context.Context, token string) context.Context {
	return context.WithValue(ctx, tokenKey{}, token)
}

// access adds the token to every request.
type access struct {
	*http.Transport
	err error // of reading the authorities; every request fails with it
}

func (a access) RoundTrip(req *http.Request) (*http.Response, error) {
	if a.err != nil {
		return nil, a.err
	}
	token, ok := req.Context().Value(tokenKey{}).(string)
	if !ok {
		token = os.Getenv("SETT_TOKEN")
	}
	if token != "" {
		req = req.Clone(req.Context())
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return a.Transport.RoundTrip(req)
}
