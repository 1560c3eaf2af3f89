package blackbox

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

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
