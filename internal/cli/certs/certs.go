package certs

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/internal/base/files"
	"github.com/settkv/sett/internal/base/input"
)

const (
	authorityLife   = 10 * 365 * 24 * time.Hour
	certificateLife = 365 * 24 * time.Hour
	backdating      = time.Hour // other clocks may be behind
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
		if exists(caFile) || exists(caKeyFile) {
			return fmt.Errorf("%s has half of an authority: %w; put that file back, or use another directory", dir, err)
		}
		err = writeCertificate(dir, "ca", &x509.Certificate{
			Subject: pkix.Name{CommonName: "Sett development authority"}, NotAfter: time.Now().Add(authorityLife),
			IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
		}, nil)
		if err == nil {
			ca, err = input.KeyPair(caFile, caKeyFile)
		}
	}
	if err != nil {
		return fmt.Errorf("the authority in %s: %w", dir, err)
	}
	if end := ca.Leaf.NotAfter; end.Before(time.Now()) {
		return fmt.Errorf("the authority in %s expired on %s; use another directory", dir, end.Format(time.DateOnly))
	}
	server := &x509.Certificate{
		Subject: pkix.Name{CommonName: hosts[0]}, NotAfter: time.Now().Add(certificateLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	for _, h := range hosts {
		if ip := net.ParseIP(h); ip != nil {
			server.IPAddresses = append(server.IPAddresses, ip)
		} else {
			server.DNSNames = append(server.DNSNames, h)
		}
	}
	if err := writeCertificate(dir, "server", server, &ca); err != nil {
		return err
	}
	return writeCertificate(dir, "client", &x509.Certificate{
		Subject: pkix.Name{CommonName: "client"}, NotAfter: time.Now().Add(certificateLife),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}, &ca)
}

// Read returns the certificate ca, server or client of dir, or nil if it is missing or unreadable.
func Read(dir, name string) *x509.Certificate {
	text, _ := input.Source(input.ReadFile).PEM(filepath.Join(dir, name+".pem"))
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			return c
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// checkOwn returns an error if dir has a certificate or a key of this name that Make has not written. Other tools use
// the same names and perhaps the same authority, so it goes by the period of validity.
func checkOwn(dir, name string) error {
	path, key := filepath.Join(dir, name+".pem"), filepath.Join(dir, name+"-key.pem")
	if !exists(path) {
		path = key
	}
	if !exists(path) {
		return nil
	}
	text, err := input.ReadText(path)
	if err != nil {
		return err
	}
	if block, _ := pem.Decode(text); block != nil {
		c, err := x509.ParseCertificate(block.Bytes)
		if err == nil && c.NotAfter.Sub(c.NotBefore).Round(time.Minute) == certificateLife+backdating {
			return nil
		}
	}
	return fmt.Errorf("%s exists, and is no certificate of sett cert; move it away, or use another directory", path)
}

// writeCertificate completes and signs a certificate, and writes it and its new key to dir. Without ca it signs itself.
func writeCertificate(dir, name string, c *x509.Certificate, ca *tls.Certificate) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	c.NotBefore = time.Now().Add(-backdating)
	parent, signer := c, crypto.PrivateKey(key)
	if ca != nil {
		parent, signer = ca.Leaf, ca.PrivateKey
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), signer)
	if err != nil {
		return err
	}
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	if err := files.Replace(filepath.Join(dir, name+"-key.pem"), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})); err != nil {
		return err
	}
	path := filepath.Join(dir, name+".pem")
	if err := files.Replace(path, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})); err != nil {
		return err
	}
	_ = os.Chmod(path, 0o644) // some file systems have no modes
	return nil
}
