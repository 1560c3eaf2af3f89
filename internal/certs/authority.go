package certs

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/hkdf"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"
)

// ProofName is the server name by which a client asks a node to prove that it has the secret.
const ProofName = "secret.sett.invalid"

// An authority ends when its secret leaves the nodes' settings, not at a date.
var (
	validFrom  = time.Unix(0, 0)
	validUntil = time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
)

// authority is the certificate authority of one secret.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// DerivedCA returns the certificates of the authorities of secrets. They are public.
func DerivedCA(secrets [][]byte) ([]byte, error) {
	all, err := deriveAll(secrets)
	var text []byte
	for _, a := range all {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})...)
	}
	return text, err
}

// ClientConfig returns the settings of a client that connects only to nodes that have one of secrets. The name that it dials,
// the clocks and a node's own certificate don't matter.
func ClientConfig(secrets [][]byte) (*tls.Config, error) {
	all, err := deriveAll(secrets)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	for _, a := range all {
		pool.AddCert(a.cert)
	}
	return &tls.Config{RootCAs: pool, ServerName: ProofName, MinVersion: tls.VersionTLS12}, nil
}

func deriveAll(secrets [][]byte) (all []authority, err error) {
	if len(secrets) == 0 {
		return nil, errors.New("the CA for clients needs a cluster secret")
	}
	for _, secret := range secrets {
		a, err := derive(secret)
		if err != nil {
			return nil, fmt.Errorf("derive the CA for clients from the cluster secret: %w", err)
		}
		all = append(all, a)
	}
	return all, nil
}

// derive returns the authority of a secret. Clients keep its certificate, so its key, its name and its key id must be
// the same in all versions.
func derive(secret []byte) (authority, error) {
	seed, err := hkdf.Key(sha256.New, secret, nil, "sett client authority 1", 32)
	if err != nil {
		return authority{}, err
	}
	seed[0] &= 0x7f // a key must be below the order of the curve
	key, err := ecdsa.ParseRawPrivateKey(elliptic.P256(), seed)
	if err != nil {
		return authority{}, err
	}
	public, err := key.PublicKey.Bytes()
	if err != nil {
		return authority{}, err
	}
	id := sha256.Sum256(public)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: fmt.Sprintf("Sett cluster %x", id[:8])},
		SubjectKeyId: id[:20], NotBefore: validFrom, NotAfter: validUntil, IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	// Without a source of randomness, the signature is deterministic (RFC 6979).
	der, err := x509.CreateCertificate(nil, template, template, key.Public(), key)
	if err != nil {
		return authority{}, err
	}
	cert, err := x509.ParseCertificate(der)
	return authority{cert, key}, err
}
