package standin

import (
	"crypto/tls"
	"errors"
	"fmt"
	"slices"

	"github.com/settkv/sett/cluster/peer"
	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/config"
)

// prepareTLS makes the self-signed certificates of a plan, and puts the one for clients into c. It returns the settings for
// the connections between nodes, or nil if the peer URLs are http.
func prepareTLS(plan *etcdflags.Plan, c *config.Config) (peers *tls.Config, err error) {
	if plan.AutoTLS != nil && c.TLS.Cert == "" {
		if c.TLS.Cert, c.TLS.Key, err = selfSign(c.DataDir, *plan.AutoTLS); err != nil {
			return nil, fmt.Errorf("--auto-tls: make a certificate: %w", err)
		}
	}
	c.ProbeTLS = c.ProbeTLS || slices.ContainsFunc(plan.Sockets["probe-addr"], func(s etcdflags.Socket) bool { return s.TLS })
	if plan.PeerTLS == nil {
		return nil, nil
	}
	certs := *plan.PeerTLS
	certs.MinVersion, certs.MaxVersion, certs.CipherSuites = c.TLS.MinVersion, c.TLS.MaxVersion, c.TLSCipherSuites
	switch secrets, err := c.Secrets(); {
	case err != nil:
		return nil, err
	case len(secrets) == 0:
	case slices.ContainsFunc(plan.Sockets["raft-addr"], func(s etcdflags.Socket) bool { return s.Plain }):
		return nil, errors.New("--listen-peer-urls has both http and https, which would admit nodes without the cluster secret: " +
			"keep only http, which the secret encrypts already")
	case certs.CA == "": // these certificates admit everybody, so they must not replace the secret
		return peer.Trust(secrets)
	}
	if plan.PeerAutoTLS != nil {
		if certs.Cert, certs.Key, err = selfSign(c.DataDir, *plan.PeerAutoTLS); err != nil {
			return nil, fmt.Errorf("--peer-auto-tls: make a certificate: %w", err)
		}
	}
	if peers, err = certs.TLS(); err != nil {
		return nil, fmt.Errorf("read the peer certificates: %w", err)
	}
	return peers, nil
}
