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

// A Source returns the bytes of a file, as ReadFile does.
type Source func(path string) ([]byte, error)

// Once returns a Source that reads each file only once, because a pipe is empty the second time. It is not safe for
// concurrent use.
func (read Source) Once() Source {
	files := map[string][]byte{}
	return func(path string) ([]byte, error) {
		if data, ok := files[path]; ok {
			return data, nil
		}
		data, err := read(path)
		if err == nil {
			files[path] = data
		}
		return data, err
	}
}

// PEM reads a file and decodes its text. It removes from the lines what would make encoding/pem skip a block.
func (read Source) PEM(path string) ([]byte, error) {
	text, err := read(path)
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
func CertPool(path string) (*x509.CertPool, error) { return Source(ReadFile).CertPool(path) }

// CertPool is the function CertPool for the files of a Source.
func (read Source) CertPool(path string) (*x509.CertPool, error) {
	text, err := read.PEM(path)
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
	return Source(ReadFile).KeyPair(certPath, keyPath)
}

// KeyPair is the function KeyPair for the files of a Source.
func (read Source) KeyPair(certPath, keyPath string) (tls.Certificate, error) {
	cert, err := read.PEM(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := read.PEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := tls.X509KeyPair(cert, key)
	if err != nil && bytes.Contains(key, []byte("ENCRYPTED")) {
		err = fmt.Errorf("%s has an encrypted key; decrypt it with: openssl pkey -in FILE", keyPath)
	}
	return pair, err
}
