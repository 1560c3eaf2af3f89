// Package sourcetls configures TLS for the connections of a standby to its source.
package sourcetls

import (
	"crypto/tls"
	"errors"
	"net"
	"strings"
	"sync/atomic"

	"github.com/settkv/sett/internal/base/input"
	"github.com/settkv/sett/kv"
)

// Config returns nil if src has no certificates. A handshake sets shown if the source asks for the certificate of src.
func Config(src kv.StandbySource, shown *atomic.Bool) (cfg *tls.Config, err error) {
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
