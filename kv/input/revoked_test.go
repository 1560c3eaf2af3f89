package input

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestReadRevoked(t *testing.T) {
	_, key, _ := ed25519.GenerateKey(rand.Reader)
	list := func(serial int64) []byte {
		entries := []x509.RevocationListEntry{{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()}}
		der, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), RevokedCertificateEntries: entries},
			&x509.Certificate{KeyUsage: x509.KeyUsageCRLSign, SubjectKeyId: []byte{1}}, key)
		if err != nil {
			t.Fatal(err)
		}
		return der
	}
	text := func(der []byte) string { return string(pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: der})) }
	chain := func(serial int64) []*x509.Certificate {
		return []*x509.Certificate{{SerialNumber: big.NewInt(1)}, {SerialNumber: big.NewInt(serial)}}
	}
	for content, valid := range map[string]bool{string(list(7)): true, text(list(6)) + text(list(7)): true, "": false, text([]byte("x")): false} {
		path := filepath.Join(t.TempDir(), "crl")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if r, err := ReadRevoked(path); (err == nil) != valid || valid && (r.Check(chain(7)) == nil || r.Check(chain(8)) != nil) {
			t.Errorf("%q: %v, %v", content, r, err)
		}
	}
}
