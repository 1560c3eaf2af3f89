package health

import (
	"bytes"
	"crypto/x509"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/settkv/sett/kv"
)

// certNotice is how long before its end a certificate is named. Tools usually renew 30 days ahead.
const certNotice = 21 * 24 * time.Hour

// TLS has the certificates that an operator must renew.
type TLS struct {
	// Cert is the node's tls-cert, or nil.
	Cert *x509.Certificate
	// Issuer follows it in the file, or is nil. Later ones may be expired links that no client needs.
	Issuer *x509.Certificate
	// Unusable is set if the files have changed, and can't be read.
	Unusable bool
	// Advertised has the node's addresses for clients, as host:port. Empty ones are ignored.
	Advertised []string
	ClientCAs  []*x509.Certificate
	// Peer is the stand-in's certificate for other nodes, or nil.
	Peer *x509.Certificate
}

func (n Node) certificate() (list []kv.Finding) {
	if n.TLS.Unusable {
		list = append(list, filesUnusable.Of(n.ID))
	}
	list = append(list, n.peerCertificate()...)
	c := n.TLS.Cert
	if c == nil {
		return list
	}
	end, ends, expired := c.NotAfter, certEnds, certExpired
	if i := n.TLS.Issuer; i != nil && i.NotAfter.Before(end) {
		end, ends, expired = i.NotAfter, issuerEnds, issuerExpired
	}
	switch {
	case n.Now.After(end):
		list = append(list, expired.Of(n.ID, timestamp(end)))
	case n.Now.Before(c.NotBefore):
		list = append(list, certEarly.Of(n.ID, timestamp(c.NotBefore)))
	case end.Sub(n.Now) <= certNotice:
		list = append(list, ends.Of(n.ID, timestamp(end)))
	}
	for _, addr := range n.TLS.Advertised {
		if host, _, err := net.SplitHostPort(addr); err == nil && c.VerifyHostname(host) != nil {
			return append(list, certLacksHost.Of(n.ID, host))
		}
	}
	return list
}

func (n Node) peerCertificate() []kv.Finding {
	c := n.TLS.Peer
	if c == nil || c.NotAfter.Sub(n.Now) > certNotice {
		return nil
	}
	if n.Now.After(c.NotAfter) {
		return []kv.Finding{peerCertExpired.Of(n.ID, timestamp(c.NotAfter))}
	}
	return []kv.Finding{peerCertEnds.Of(n.ID, timestamp(c.NotAfter))}
}

// authorities checks tls-client-ca. An expired authority beside a valid one is taken for the rest of a rotation.
func (n Node) authorities() []kv.Finding {
	valid := slices.DeleteFunc(slices.Clone(n.TLS.ClientCAs), func(c *x509.Certificate) bool {
		return n.Now.After(c.NotAfter)
	})
	if len(valid) == 0 && len(n.TLS.ClientCAs) > 0 {
		return []kv.Finding{caExpired.Of(n.ID)}
	}
	for _, c := range valid {
		extends := func(o *x509.Certificate) bool {
			return o.NotAfter.After(c.NotAfter) && bytes.Equal(o.RawSubject, c.RawSubject) &&
				bytes.Equal(o.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo)
		}
		if c.NotAfter.Sub(n.Now) <= certNotice && !slices.ContainsFunc(valid, extends) {
			return []kv.Finding{caEnds.Of(n.ID, strconv.Quote(c.Subject.CommonName), timestamp(c.NotAfter))}
		}
	}
	return nil
}
