package awsconfig

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"net"
	"net/http"
	"time"

	"github.com/settkv/sett/internal/base/input"
)

// localTimeout is short, because outside of a cloud the address of an agent may not respond. Tests lengthen it.
var localTimeout = time.Second

// localClient returns a client for the agents on this machine. It uses no proxy, which would see the secrets and could
// reach only its own metadata service.
func localClient() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: (&net.Dialer{Timeout: localTimeout}).DialContext, DisableKeepAlives: true}}
}

// AddAuthorities adds the certificates of AWS_CA_BUNDLE, or of the profile's ca_bundle, to pool.
func (c *Config) AddAuthorities(pool *x509.CertPool) error {
	path := cmp.Or(c.env("AWS_CA_BUNDLE"), c.profile["ca_bundle"])
	if path == "" {
		return nil
	}
	text, err := input.ReadText(path)
	if err != nil {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %w", err)
	}
	if !pool.AppendCertsFromPEM(text) {
		return fmt.Errorf("AWS_CA_BUNDLE or ca_bundle: %s has no certificate in PEM", path)
	}
	return nil
}
