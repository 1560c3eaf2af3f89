package certs

import (
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/test/check"
)

// secrets returns one secret for each letter.
func secrets(letters string) (list [][]byte) {
	for _, letter := range []byte(letters) {
		list = append(list, bytes.Repeat([]byte{letter}, 32))
	}
	return list
}

func issuerOf(t *testing.T, letters string) *Issuer {
	t.Helper()
	i, err := NewIssuer(secrets(letters))
	check.Must(t, err)
	i.SetNames([]string{"db"})
	return i
}

// verify checks cert as a client that trusts the secrets of some letters.
func verify(t *testing.T, cert *tls.Certificate, trusted string, o x509.VerifyOptions) error {
	t.Helper()
	text, err := DerivedCA(secrets(trusted))
	check.Must(t, err)
	o.Roots, o.Intermediates = x509.NewCertPool(), x509.NewCertPool()
	o.Roots.AppendCertsFromPEM(text)
	for _, der := range cert.Certificate[1:] {
		link, err := x509.ParseCertificate(der)
		check.Must(t, err)
		o.Intermediates.AddCert(link)
	}
	_, err = cert.Leaf.Verify(o)
	return err
}

// Clients keep the authority for years, so another result would lock them out after an upgrade.
func TestAuthorityNeverChanges(t *testing.T) {
	text, err := DerivedCA(secrets("a"))
	check.Must(t, err)
	const want = "b1d00377dd8f7ed19ce027c56a4219ed193824d645523b2115ebc26dbc75a962"
	if got := fmt.Sprintf("%x", sha256.Sum256(text)); got != want {
		t.Errorf("the authority has the hash %s:\n%s", got, text)
	}
}

func TestClientsOfEachListedSecretAccept(t *testing.T) {
	for _, listed := range []string{"a", "ab", "ba", "aab", "abc", "b"} {
		i := issuerOf(t, listed)
		cert, err := i.Certificate(time.Now())
		check.Must(t, err)
		for _, trusted := range []string{"a", "b", "c", "ab"} {
			for name, cert := range map[string]*tls.Certificate{"db": cert, ProofName: i.Proof()} {
				err := verify(t, cert, trusted, x509.VerifyOptions{DNSName: name})
				if (err == nil) != strings.ContainsAny(listed, trusted) {
					t.Errorf("%s of a node with %s, at a client with %s: %v", name, listed, trusted, err)
				}
			}
		}
	}
}

func TestCertificateIsValidWhateverTheClockDoes(t *testing.T) {
	const day, year = 24 * time.Hour, 365 * 24 * time.Hour
	i, now := issuerOf(t, "a"), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	jumps := []time.Duration{10 * year, -10 * year, -2 * day, -59 * year, 59 * year}
	for _, step := range append(slices.Repeat([]time.Duration{23 * time.Hour}, 400), jumps...) {
		now = now.Add(step)
		cert, err := i.Certificate(now)
		check.Must(t, err)
		for _, skew := range []time.Duration{-44 * day, 44 * day} {
			check.Must(t, verify(t, cert, "a", x509.VerifyOptions{DNSName: "db", CurrentTime: now.Add(skew)}))
		}
		if again, _ := i.Certificate(now.Add(time.Minute)); again != cert {
			t.Fatalf("at %v the certificate was replaced within a minute", now)
		}
	}
}

func TestMalformedNamesAreLeftOut(t *testing.T) {
	got, _ := issuerOf(t, "a").SetNames([]string{
		"DB.example.", "db.example", "*.db.example", "node_1", "::ffff:10.0.0.1", "fe80::1%eth0",
		"", "0.0.0.0", "::", "bücher", "a..b", "*", "a.*", "db:8080", "a b", "db\n", strings.Repeat("a", 64),
	})
	if want := []string{"*.db.example", "10.0.0.1", "db.example", "fe80::1", "node_1"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
