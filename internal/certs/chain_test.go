package certs

import (
	"crypto/x509"
	"testing"
)

// OpenSSL takes the first issuer that it finds, and tries no other.
func TestLinksOfThreeSecretsAreOnePath(t *testing.T) {
	issuer, err := NewIssuer([][]byte{[]byte("a"), []byte("b"), []byte("a"), []byte("c")})
	if err != nil || len(issuer.links) != 2 {
		t.Fatalf("want two links: %v", err)
	}
	below := issuer.Proof().Leaf
	for i, der := range issuer.links {
		link, err := x509.ParseCertificate(der)
		if err != nil {
			t.Fatal(err)
		}
		if err := below.CheckSignatureFrom(link); err != nil {
			t.Errorf("link %d has not signed the certificate before it: %v", i, err)
		}
		below = link
	}
}
