package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/kv/input"
)

// SourceConfig returns nil if src has no certificates. A handshake sets shown if the source asks for the certificate of src.
func SourceConfig(src kv.StandbySource, shown *atomic.Bool) (cfg *tls.Config, err error) {
	if src.CA+src.Cert+src.Key == "" {
		return nil, nil
	}
	texts := map[string]string{"ca": src.CA, "cert": src.Cert, "key": src.Key}
	read := input.Source(func(name string) ([]byte, error) { return []byte(texts[name]), nil })
	var own tls.Certificate
	cfg = &tls.Config{MinVersion: tls.VersionTLS12}
	cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		shown.Store(src.Cert != "")
		return &own, nil
	}
	if src.CA != "" {
		cfg.RootCAs, err = read.CertPool("ca")
	}
	if err == nil && src.Cert+src.Key != "" {
		own, err = read.KeyPair("cert", "key")
	}
	return cfg, err
}

// Rejected reports whether err comes from a running server that has failed the handshake, or has refused it.
func Rejected(err error) bool {
	_, distrusted := errors.AsType[*tls.CertificateVerificationError](err)
	_, plain := errors.AsType[tls.RecordHeaderError](err)
	op, ok := errors.AsType[*net.OpError](err)
	return distrusted || plain || ok && op.Op == "remote error"
}

// Expired reports whether a handshake with a running server has failed because the certificate of either side has
// expired. It goes by the text of err, because gRPC keeps nothing else.
func Expired(err error) bool {
	text := err.Error()
	return strings.Contains(text, "x509: certificate has expired") || strings.Contains(text, "tls: expired certificate")
}

// AddressLike returns the URL for an address that a source has named. given has the URLs that are in use. If one of them has
// TLS, an address without TLS gives "", because it would get the credentials unverified.
func AddressLike(given []string, address string) string {
	hasTLS := func(u string) bool { return strings.HasPrefix(strings.ToLower(u), "https://") }
	secure, isURL := slices.ContainsFunc(given, hasTLS), strings.Contains(address, "://")
	switch {
	case address == "" || secure && isURL && !hasTLS(address):
		return ""
	case isURL:
		return address
	case secure:
		return "https://" + address
	}
	return "http://" + address
}

// OnlyMisnamed reports whether a handshake has failed although the server's certificate is from an authority of cfg.
func OnlyMisnamed(err error, cfg *tls.Config) bool {
	e, ok := errors.AsType[*tls.CertificateVerificationError](err)
	if !ok || len(e.UnverifiedCertificates) == 0 {
		return false
	}
	opts := x509.VerifyOptions{Intermediates: x509.NewCertPool()}
	if cfg != nil {
		opts.Roots = cfg.RootCAs
	}
	for _, c := range e.UnverifiedCertificates[1:] {
		opts.Intermediates.AddCert(c)
	}
	_, err = e.UnverifiedCertificates[0].Verify(opts)
	return err == nil
}
