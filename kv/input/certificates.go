package input

import (
	"crypto/x509"
	"encoding/pem"
)

// Certificates returns those of a file in PEM, which an x509.CertPool does not list. It returns none if path is empty
// or can't be read.
func Certificates(path string) (certs []*x509.Certificate) {
	if path == "" {
		return nil
	}
	text, _ := Source(ReadFile).PEM(path)
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if c, err := x509.ParseCertificate(block.Bytes); err == nil {
			certs = append(certs, c)
		}
	}
	return certs
}
