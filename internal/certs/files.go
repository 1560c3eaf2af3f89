package certs

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/files"
	"github.com/settkv/sett/kv/input"
)

// Life is how long the certificates of Make are valid.
const Life = 365 * 24 * time.Hour

const (
	authorityLife = 10 * 365 * 24 * time.Hour
	backdating    = time.Hour // other clocks may be behind
)

// Make writes certificates for a server with these hosts and for a client to dir. hosts must not be empty.
// It replaces only certificates that it has made, and never an authority. Only the keys are private.
func Make(dir string, hosts []string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	err := cmp.Or(checkOwn(dir, "server"), checkOwn(dir, "client"))
	if err != nil {
		return err
	}
	caFile, caKeyFile := filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca-key.pem")
	ca, err := input.KeyPair(caFile, caKeyFile)
	if errors.Is(err, os.ErrNotExist) {
		if files.Exists(caFile) || files.Exists(caKeyFile) {
			return fmt.Errorf("%s lacks one file of its CA: %w; put it back, or use another directory", dir, err)
		}
		err = writeCertificate(dir, "ca", &x509.Certificate{
			Subject: pkix.Name{CommonName: "Sett development authority"}, NotAfter: time.Now().Add(authorityLife),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}, nil, nil)
		if err == nil {
			ca, err = input.KeyPair(caFile, caKeyFile)
		}
	}
	if err != nil {
		return fmt.Errorf("the CA in %s: %w", dir, err)
	}
	if end := ca.Leaf.NotAfter; end.Before(time.Now()) {
		return fmt.Errorf("the CA certificate in %s expired on %s; use another directory", dir, end.Format(time.DateOnly))
	}
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: hosts[0]}, NotAfter: time.Now().Add(Life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if err := writeCertificate(dir, "server", server, hosts, &ca); err != nil {
		return err
	}
	return writeCertificate(dir, "client", &x509.Certificate{
		Subject: pkix.Name{CommonName: "client"}, NotAfter: time.Now().Add(Life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, nil, &ca)
}

// Read returns the certificate ca, server or client of dir, or nil if it is missing or unreadable.
func Read(dir, name string) *x509.Certificate {
	if all := input.Certificates(filepath.Join(dir, name+".pem")); len(all) > 0 {
		return all[0]
	}
	return nil
}

// checkOwn returns an error if dir has a certificate or a key of this name that Make has not written. Other tools use
// the same names and perhaps the same authority, so it goes by the period of validity.
func checkOwn(dir, name string) error {
	path, key := filepath.Join(dir, name+".pem"), filepath.Join(dir, name+"-key.pem")
	if !files.Exists(path) {
		path = key
	}
	if !files.Exists(path) {
		return nil
	}
	if c := Read(dir, name); c != nil && c.NotAfter.Sub(c.NotBefore).Round(time.Minute) == Life+backdating {
		return nil
	}
	return fmt.Errorf("%s exists, and is no certificate of sett cert; move it away, or use another directory", path)
}

func writeCertificate(dir, name string, c *x509.Certificate, hosts []string, ca *tls.Certificate) error {
	return Write(filepath.Join(dir, name+".pem"), filepath.Join(dir, name+"-key.pem"), c, hosts, ca)
}

// Write makes a certificate for hosts from the template c, and writes it and its new key. Without ca it signs itself.
func Write(path, keyPath string, c *x509.Certificate, hosts []string, ca *tls.Certificate) error {
	c.NotBefore = time.Now().Add(-backdating)
	der, key, err := sign(c, hosts, ca)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := files.Replace(keyPath, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})); err != nil {
		return err
	}
	if err := files.Replace(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})); err != nil {
		return err
	}
	_ = os.Chmod(path, 0o644) // some file systems have no modes
	return nil
}
