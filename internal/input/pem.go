package input

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
)

// lineStart matches the indentation of a line, and the byte order mark that remains where two files were joined.
var lineStart = regexp.MustCompile(`(?m)^[ \t\x{FEFF}]+`)

// readPEM reads a file as ReadText does. It removes from the lines what encoding/pem would take as a reason to skip a block.
func readPEM(path string) ([]byte, error) {
	text, err := ReadFile(path)
	if err != nil {
		return nil, err
	}
	if _, err := x509.ParseCertificate(text); err == nil {
		return nil, fmt.Errorf("%s is a certificate in DER; convert it to PEM with: openssl x509 -inform der -in FILE", path)
	}
	if text, err = Decode(text); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return lineStart.ReplaceAll(text, nil), nil
}

// CertPool reads the certificates of authorities from a file in PEM.
func CertPool(path string) (*x509.CertPool, error) {
	text, err := readPEM(path)
	if err != nil {
		return nil, err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(text) {
		return nil, errors.New(path + " has no certificate in PEM")
	}
	return pool, nil
}

// KeyPair reads a certificate chain and its private key from files in PEM. The two paths may be the same.
func KeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := readPEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := readPEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		err = fmt.Errorf("%s has an encrypted key; decrypt it with: openssl pkey -in FILE", keyPath)
	}
	return pair, err
}
