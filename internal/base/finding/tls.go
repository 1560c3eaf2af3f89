package finding

import (
	"bytes"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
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
		list = append(list, New(TLSUnusable, n.ID, "the TLS files of "+n.ID+" have changed and are unusable, so it "+
			"keeps the old ones, and would not start again", "repair them; the node's log names the cause"))
	}
	list = append(list, n.peerCertificate()...)
	c := n.TLS.Cert
	if c == nil {
		return list
	}
	const renew = "replace tls-cert and tls-key, which needs no restart"
	add := func(code kv.FindingCode, clause, remedy string) {
		list = append(list, New(code, n.ID, "the certificate of "+n.ID+" "+clause, remedy))
	}
	end, which := c.NotAfter, ""
	if i := n.TLS.Issuer; i != nil && i.NotAfter.Before(end) {
		end, which = i.NotAfter, "has an issuer that "
	}
	switch {
	case n.Now.After(end):
		add(CertInvalid, which+n.ends(end)+", so clients reject it", renew)
	case n.Now.Before(c.NotBefore):
		add(CertInvalid, "is not valid before "+timestamp(c.NotBefore), "check the clocks, or "+renew)
	case end.Sub(n.Now) <= certNotice:
		add(CertEnds, which+n.ends(end), renew)
	}
	for _, addr := range n.TLS.Advertised {
		if host, _, err := net.SplitHostPort(addr); err == nil && c.VerifyHostname(host) != nil {
			add(CertLacksHost, "lacks its address "+host+", so clients reject it there",
				"add that address to tls-cert, or set http-advertise and etcd-advertise to a name that it has")
			break
		}
	}
	return list
}

func (n Node) peerCertificate() []kv.Finding {
	c := n.TLS.Peer
	if c == nil || c.NotAfter.Sub(n.Now) > certNotice {
		return nil
	}
	code, message := CertEnds, "the peer certificate of "+n.ID+" "+n.ends(c.NotAfter)
	if n.Now.After(c.NotAfter) {
		code, message = CertInvalid, message+", so other nodes reject its new connections"
	}
	return []kv.Finding{New(code, n.ID, message, "replace --peer-cert-file and --peer-key-file, which needs no restart")}
}

// authorities checks tls-client-ca. An expired authority beside a valid one is taken for the rest of a rotation.
func (n Node) authorities() []kv.Finding {
	const renew = "add a new authority to tls-client-ca, and give the clients certificates from it"
	valid := slices.DeleteFunc(slices.Clone(n.TLS.ClientCAs), func(c *x509.Certificate) bool {
		return n.Now.After(c.NotAfter)
	})
	if len(valid) == 0 && len(n.TLS.ClientCAs) > 0 {
		return []kv.Finding{New(ClientCAExpired, n.ID,
			"all authorities in the tls-client-ca of "+n.ID+" have expired, so it rejects every client", renew)}
	}
	for _, c := range valid {
		extends := func(o *x509.Certificate) bool {
			return o.NotAfter.After(c.NotAfter) && bytes.Equal(o.RawSubject, c.RawSubject) &&
				bytes.Equal(o.RawSubjectPublicKeyInfo, c.RawSubjectPublicKeyInfo)
		}
		if c.NotAfter.Sub(n.Now) <= certNotice && !slices.ContainsFunc(valid, extends) {
			return []kv.Finding{New(ClientCAEnds, n.ID, fmt.Sprintf("the authority %q in the tls-client-ca of %s %s",
				c.Subject.CommonName, n.ID, n.ends(c.NotAfter)), renew)}
		}
	}
	return nil
}
