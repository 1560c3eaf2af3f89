package input

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
)

// Revoked holds the serial numbers of revoked certificates. As in etcd, the issuer is not compared.
type Revoked map[string]bool

// ReadRevoked reads a file with one revocation list in DER, or with several in PEM. An empty path revokes nothing.
func ReadRevoked(path string) (Revoked, error) {
	if path == "" {
		return nil, nil
	}
	raw, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	var lists [][]byte
	text, _ := Source(func(string) ([]byte, error) { return raw, nil }).PEM(path) // DER is no text
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if block.Type == "X509 CRL" {
			lists = append(lists, block.Bytes)
		}
	}
	if len(lists) == 0 {
		lists = [][]byte{raw}
	}
	revoked := Revoked{}
	for _, der := range lists {
		list, err := x509.ParseDERCRL(der) //nolint:staticcheck // its successor rejects version 1, which `openssl ca -gencrl` writes
		if err != nil {
			return nil, fmt.Errorf("%s is not a revocation list in PEM or DER; check it with: openssl crl -in FILE", path)
		}
		for _, entry := range list.TBSCertList.RevokedCertificates {
			revoked[entry.SerialNumber.String()] = true
		}
	}
	return revoked, nil
}

// Check returns an error if a certificate of chain is revoked.
func (r Revoked) Check(chain []*x509.Certificate) error {
	for _, cert := range chain {
		if r[cert.SerialNumber.String()] {
			return fmt.Errorf("the certificate %q with the serial number %X is revoked", cert.Subject.CommonName, cert.SerialNumber)
		}
	}
	return nil
}
