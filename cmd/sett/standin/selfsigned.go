package standin

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/settkv/sett/cmd/sett/standin/etcdflags"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv/input"
)

// renewBefore is how long before its end a start replaces a self-signed certificate.
const renewBefore = 30 * 24 * time.Hour

// selfSign returns the files of a self-signed certificate and its key. They lie where etcd has them, because clients may
// trust that certificate. A usable pair stays.
func selfSign(dataDir string, want etcdflags.SelfSigned) (certFile, keyFile string, err error) {
	dir := filepath.Join(dataDir, "fixtures", want.Use)
	certFile, keyFile = filepath.Join(dir, "cert.pem"), filepath.Join(dir, "key.pem")
	if pair, err := input.KeyPair(certFile, keyFile); err == nil && time.Until(pair.Leaf.NotAfter) > renewBefore {
		return certFile, keyFile, nil
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", "", err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{Organization: []string{"Sett"}}, NotAfter: time.Now().AddDate(want.Years, 0, 0),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	var hosts []string
	for _, addr := range want.Addrs {
		if host, _, _ := net.SplitHostPort(addr); host != "" { // a socket's path has no host
			hosts = append(hosts, host)
		}
	}
	return certFile, keyFile, certs.Write(certFile, keyFile, template, hosts, nil)
}
