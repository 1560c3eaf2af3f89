package input

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"strings"
	"testing"
)

func TestPEMIsReadInEveryEncoding(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	// Two files that were joined, and then indented.
	text := string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})) + byteOrderMark + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
	for name, b := range encodings(strings.ReplaceAll(text, "\n", "\r\n  ")) {
		path := writeFile(t, b)
		if _, err := KeyPair(path, path); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := CertPool(path); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for want, content := range map[string][]byte{"DER": cert, "no certificate": []byte("text")} {
		if _, err := CertPool(writeFile(t, content)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
