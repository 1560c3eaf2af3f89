package certs

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"
)

const (
	// A certificate is valid for leeway before and after its making, so the clocks of node and client may differ by
	// almost that much. Some browsers reject certificates that are valid for years.
	leeway = 45 * 24 * time.Hour
	// renewAfter is the age at which a certificate is replaced.
	renewAfter = 24 * time.Hour
)

// Issuer makes and renews the certificates of one node. Their keys exist only in memory. It is safe for concurrent use.
type Issuer struct {
	signer authority
	links  [][]byte // each authority, signed by the next; OpenSSL tries only one path
	proof  *tls.Certificate

	mu      sync.Mutex
	names   []string
	current *tls.Certificate // for names; nil until a client needs it
}

// NewIssuer returns an issuer whose certificates are valid under the authority of each secret.
func NewIssuer(secrets [][]byte) (*Issuer, error) {
	all, err := deriveAll(secrets)
	if err != nil {
		return nil, err
	}
	i := &Issuer{signer: all[0]}
	signed := i.signer
	for n, other := range all {
		if slices.ContainsFunc(all[:max(n, 1)], func(a authority) bool { return a.cert.Equal(other.cert) }) {
			continue
		}
		template := *signed.cert
		signed = other
		template.SerialNumber = nil // x509 chooses a random one
		link, err := x509.CreateCertificate(rand.Reader, &template, other.cert, template.PublicKey, other.key)
		if err != nil {
			return nil, fmt.Errorf("link the CAs of two cluster secrets: %w", err)
		}
		i.links = append(i.links, link)
	}
	i.proof, err = i.issue([]string{ProofName}, validFrom, validUntil)
	return i, err
}

// Proof returns the certificate for clients that ask for ProofName.
func (i *Issuer) Proof() *tls.Certificate { return i.proof }

// SetNames sets the names and IP addresses of the node, and returns them as its certificate has them. It skips those
// that CanName rejects.
func (i *Issuer) SetNames(hosts []string) (names []string, changed bool) {
	names = canonical(hosts)
	i.mu.Lock()
	defer i.mu.Unlock()
	changed = !slices.Equal(names, i.names)
	if changed {
		i.names, i.current = slices.Clone(names), nil
	}
	return names, changed
}

// Certificate returns the node's certificate for a handshake at the time now. It makes a new one if the last is not
// from about that time. So no timer can miss a renewal, and a jump of the clock in either direction causes one.
func (i *Issuer) Certificate(now time.Time) (cert *tls.Certificate, err error) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if i.current == nil || now.Sub(i.current.Leaf.NotBefore.Add(leeway)).Abs() >= renewAfter {
		i.current, err = i.issue(i.names, now.Add(-leeway), now.Add(leeway))
	}
	return i.current, err
}

func (i *Issuer) issue(names []string, from, until time.Time) (*tls.Certificate, error) {
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "Sett node"}, NotBefore: from, NotAfter: until, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	der, key, err := sign(template, names, &tls.Certificate{Leaf: i.signer.cert, PrivateKey: i.signer.key})
	if err != nil {
		return nil, fmt.Errorf("make the certificate for clients: %w", err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the new certificate for clients: %w", err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, i.links...), PrivateKey: key, Leaf: leaf}, nil
}

// sign adds hosts to the template c, and returns its certificate in DER for a new key. Without ca it signs itself.
func sign(c *x509.Certificate, hosts []string, ca *tls.Certificate) (der []byte, key *ecdsa.PrivateKey, err error) {
	if key, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err != nil {
		return nil, nil, err
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			c.IPAddresses = append(c.IPAddresses, ip)
		} else {
			c.DNSNames = append(c.DNSNames, host)
		}
	}
	ca = cmp.Or(ca, &tls.Certificate{Leaf: c, PrivateKey: key})
	der, err = x509.CreateCertificate(rand.Reader, c, ca.Leaf, key.Public(), ca.PrivateKey)
	return der, key, err
}
