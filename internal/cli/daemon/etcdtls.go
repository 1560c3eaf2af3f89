package daemon

import (
	"crypto/tls"
	"fmt"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/cli/etcdflags"
	"github.com/settkv/sett/peer"
)

// prepareTLS makes the self-signed certificates of a plan, and puts the one for clients into c. It returns the settings for
// the connections between nodes, or nil if the peer URLs are http.
func prepareTLS(plan *etcdflags.Plan, c *config.Config) (peers *tls.Config, err error) {
	if plan.AutoTLS != nil && c.TLS.Cert == "" {
		if c.TLS.Cert, c.TLS.Key, err = selfSign(c.DataDir, *plan.AutoTLS); err != nil {
			return nil, fmt.Errorf("--auto-tls: make a certificate: %w", err)
		}
	}
	if plan.PeerTLS == nil {
		return nil, nil
	}
	certs := *plan.PeerTLS
	if certs.CA == "" { // these certificates admit everybody, so they must not replace a cluster secret
		secrets, err := c.Secrets()
		if err != nil {
			return nil, err
		}
		if len(secrets) > 0 {
			return peer.Trust(secrets)
		}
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
