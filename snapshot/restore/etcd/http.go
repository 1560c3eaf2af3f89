package etcd

import (
	"context"
	"net/http"
)

// Secure reports whether the connection uses TLS.
func (c *Conn) Secure() bool { return c.secure }

// IsSett reports whether the endpoint is known to be a node of Sett. It asks until it has had a response.
func (c *Conn) IsSett(ctx context.Context) bool {
	if known := c.sett.Load(); known != nil {
		return *known
	}
	ctx, cancel := context.WithTimeout(ctx, c.client.cfg.Timeout)
	defer cancel()
	res, err := c.get(ctx, "/v1/status")
	if err != nil {
		return false
	}
	defer res.Body.Close()
	is := res.Header.Get("Sett-Request-Id") != "" // a rejection has it too
	c.sett.Store(&is)
	return is
}

// get sends a request of HTTP to the member, without a login.
func (c *Conn) get(ctx context.Context, path string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+c.Address+path, nil)
	if err != nil {
		return nil, err
	}
	if c.secure {
		req.URL.Scheme = "https"
	}
	return (&http.Transport{TLSClientConfig: c.client.cfg.TLS, DisableKeepAlives: true}).RoundTrip(req)
}
