package peer

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"sync/atomic"

	"github.com/settkv/sett/kv/input"
)

// Certificates names the PEM files with which nodes authenticate each other, instead of a cluster secret.
type Certificates struct {
	// Cert and Key are read again for each connection. ClientCert and ClientKey, if set, replace them when this node dials.
	Cert, Key, ClientCert, ClientKey string
	// CA has the authorities, one of which must have signed the other node's certificate. It is read again for each
	// connection. Without it, everybody may connect, and the system's authorities verify a dialed node.
	CA string
	// Unverified accepts any certificate of a dialed node. It counts only without CA.
	Unverified bool
	// CommonNames and Hosts, if not empty, restrict the other node's certificate to one with such a name.
	CommonNames, Hosts []string
	// CRL, if set, has revocation lists. It is read again for each connection, which fails if that is impossible.
	CRL string
	// MinVersion, MaxVersion and CipherSuites are those of tls.Config, but the default of MinVersion is TLS 1.3.
	MinVersion, MaxVersion uint16
	CipherSuites           []uint16
}

var errCertificate = errors.New("a peer certificate was rejected")

// TLS returns the settings for Config.TLS. The certificate of a dialed node must be valid for the dialed host.
func (c Certificates) TLS() (cfg *tls.Config, err error) {
	load := func(cert, key string) (*tls.Certificate, error) {
		pair, err := input.KeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("%s with the key %s: %w", cert, key, err)
		}
		return &pair, nil
	}
	cfg = &tls.Config{
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return load(c.Cert, c.Key) },
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return load(cmp.Or(c.ClientCert, c.Cert), cmp.Or(c.ClientKey, c.Key))
		},
		ClientAuth: tls.RequireAnyClientCert, VerifyConnection: c.check, InsecureSkipVerify: c.Unverified && c.CA == "",
		MinVersion: cmp.Or(c.MinVersion, tls.VersionTLS13), MaxVersion: c.MaxVersion, CipherSuites: c.CipherSuites, SessionTicketsDisabled: true,
	}
	if c.CA != "" || len(c.CommonNames)+len(c.Hosts)+len(c.CRL) > 0 { // these mean nothing without an authority
		if cfg.RootCAs, err = input.CertPool(c.CA); err != nil {
			return nil, err
		}
		cfg.ClientCAs, cfg.ClientAuth = cfg.RootCAs, tls.RequireAndVerifyClientCert
		cfg.GetConfigForClient = c.withAuthorities(cfg)
	}
	if _, err = input.ReadRevoked(c.CRL); err != nil {
		return nil, err
	}
	if _, err = cfg.GetCertificate(nil); err == nil {
		_, err = cfg.GetClientCertificate(nil)
	}
	return cfg, err
}

// withAuthorities returns a function that returns cfg with the present authorities, or with the last ones while their
// file is unusable. A renewed certificate may come from a new one.
func (c Certificates) withAuthorities(cfg *tls.Config) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	var last atomic.Pointer[x509.CertPool]
	last.Store(cfg.RootCAs)
	return func(*tls.ClientHelloInfo) (*tls.Config, error) {
		if pool, err := input.CertPool(c.CA); err == nil {
			last.Store(pool)
		}
		now := cfg.Clone()
		now.RootCAs = last.Load()
		now.ClientCAs = now.RootCAs
		return now, nil
	}
}

func (c Certificates) check(s tls.ConnectionState) error {
	revoked, err := input.ReadRevoked(c.CRL)
	if err = cmp.Or(err, revoked.Check(s.PeerCertificates), input.CheckNames(s.PeerCertificates[0], c.CommonNames, c.Hosts)); err != nil {
		return fmt.Errorf("%w: %w", errCertificate, err)
	}
	return nil
}

// hasCertificates reports whether the port's TLS settings come from Certificates.
func (p *Port) hasCertificates() bool { return p.cfg.TLS != nil && p.cfg.TLS.GetCertificate != nil }

// dialTLS returns the settings for a connection to addr.
func (p *Port) dialTLS(addr string, kind Kind) *tls.Config {
	if !p.hasCertificates() || p.cfg.TLS.InsecureSkipVerify {
		return p.cfg.TLS
	}
	cfg := p.cfg.TLS.Clone()
	if get := cfg.GetConfigForClient; get != nil {
		if now, err := get(new(tls.ClientHelloInfo)); err == nil && now != nil {
			cfg.RootCAs = cmp.Or(now.RootCAs, cfg.RootCAs)
		}
	}
	if kind != Gossip {
		cfg.ServerName, _, _ = net.SplitHostPort(addr) // addr has been dialed, so it is valid
		return cfg
	}
	// Gossip knows only IP addresses, and a certificate may have only names. So everything but the host is verified.
	cfg.InsecureSkipVerify = true
	cfg.VerifyConnection = func(s tls.ConnectionState) error {
		opts := x509.VerifyOptions{Roots: cfg.RootCAs, Intermediates: x509.NewCertPool()}
		for _, cert := range s.PeerCertificates[1:] {
			opts.Intermediates.AddCert(cert)
		}
		if _, err := s.PeerCertificates[0].Verify(opts); err != nil {
			return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
		}
		return p.cfg.TLS.VerifyConnection(s)
	}
	return cfg
}

// tlsError returns the reason for a failed handshake, in terms of the secret or of the certificates that this node has.
func (p *Port) tlsError(err error) error {
	reason := secretError(err)
	switch {
	case !p.hasCertificates():
		return reason
	case errors.Is(reason, ErrOtherSecret):
		return fmt.Errorf("%w: %w", errCertificate, err)
	case errors.Is(reason, ErrPlain):
		return fmt.Errorf("%w: the other node does not use TLS", errCertificate)
	}
	return err
}
