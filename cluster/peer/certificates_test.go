package peer

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// certificatesOf writes a certificate for nodeName from the authority of signer, and the authority of trusted.
func certificatesOf(t *testing.T, signer, trusted string) Certificates {
	t.Helper()
	write := func(kind string, der []byte) string {
		path := filepath.Join(t.TempDir(), "file.pem")
		if err := os.WriteFile(path, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	ca, caKey, err1 := authority([]byte(strings.Repeat(signer, MinSecretBytes)))
	root, _, err2 := authority([]byte(strings.Repeat(trusted, MinSecretBytes)))
	own, err3 := certificate(ca, caKey)
	key, err4 := x509.MarshalPKCS8PrivateKey(own.PrivateKey)
	if err := errors.Join(err1, err2, err3, err4); err != nil {
		t.Fatal(err)
	}
	return Certificates{Cert: write("CERTIFICATE", own.Certificate[0]), Key: write("PRIVATE KEY", key), CA: write("CERTIFICATE", root.Raw)}
}

// revoke writes a list that revokes the certificate of c.
func revoke(t *testing.T, c Certificates) (path string) {
	t.Helper()
	pair, err1 := tls.LoadX509KeyPair(c.Cert, c.Key)
	ca, key, err2 := authority([]byte(strings.Repeat("a", MinSecretBytes)))
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	ca.KeyUsage |= x509.KeyUsageCRLSign
	entries := []x509.RevocationListEntry{{SerialNumber: pair.Leaf.SerialNumber, RevocationTime: validFrom}}
	list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: ca.SerialNumber, RevokedCertificateEntries: entries}, ca, key)
	path = filepath.Join(t.TempDir(), "crl")
	if err = errors.Join(err, os.WriteFile(path, list, 0o600)); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestCertificatesAuthenticateBothSides(t *testing.T) {
	t.Parallel()
	good, foreign := certificatesOf(t, "a", "a"), certificatesOf(t, "b", "a")
	byName, byHost, byOtherHost := good, good, good
	byName.CommonNames, byHost.Hosts, byOtherHost.Hosts = []string{"etcd"}, []string{nodeName}, []string{"other"}
	revoked, revoking := certificatesOf(t, "a", "a"), good
	revoking.CRL = revoke(t, revoked)
	for _, tt := range []struct {
		name             string
		dialer, acceptor Certificates
		kind             Kind
		host             string
		ok               bool
	}{
		{"one authority", good, byHost, Calls, nodeName, true},
		{"gossip to an address", good, good, Gossip, "127.0.0.1", true},
		{"not revoked", revoking, revoking, Calls, nodeName, true},
		{"revoked dialer", revoked, revoking, Calls, nodeName, false},
		{"revoked acceptor of gossip", revoking, revoked, Gossip, nodeName, false},
		{"another host", good, good, Calls, "127.0.0.1", false},
		{"foreign dialer", foreign, good, Gossip, nodeName, false},
		{"foreign acceptor", good, foreign, Calls, nodeName, false},
		{"foreign acceptor of gossip", good, foreign, Gossip, nodeName, false},
		{"common name of the dialer", good, byName, Calls, nodeName, false},
		{"host name of the acceptor of gossip", byOtherHost, good, Gossip, nodeName, false},
	} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		open := func(c Certificates, listener net.Listener) *Port {
			cfg, err := c.TLS()
			if err != nil {
				t.Fatal(err)
			}
			p := Open(Config{
				ServerID: "s", ClusterID: func() string { return "" }, Listener: listener, TLS: cfg, Logger: slog.New(slog.DiscardHandler),
				Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) },
			})
			t.Cleanup(func() { _ = p.Close() })
			return p
		}
		acceptAll(open(tt.acceptor, l).Streams(tt.kind))
		dialer := open(tt.dialer, nil).Streams(tt.kind)
		for range 3 { // a pause of the machine may end a handshake
			if _, err = dialer.Dial(t.Context(), Target{Addr: tt.host + ":1"}); err == nil || !tt.ok {
				break
			}
		}
		if (err == nil) != tt.ok {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

func TestNewAuthorityNeedsNoRestart(t *testing.T) {
	t.Parallel()
	files, renewed := certificatesOf(t, "a", "a"), certificatesOf(t, "b", "b")
	trust, err1 := files.TLS()
	l, err2 := net.Listen("tcp", "127.0.0.1:0")
	err3 := errors.Join(os.Rename(renewed.Cert, files.Cert), os.Rename(renewed.Key, files.Key))
	if err := errors.Join(err1, err2, err3, os.Rename(renewed.CA, files.CA)); err != nil {
		t.Fatal(err)
	}
	p := Open(Config{
		ServerID: "s", ClusterID: func() string { return "" }, Listener: l, TLS: trust,
		Logger: slog.New(slog.DiscardHandler),
		Dial:   func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", l.Addr().String()) },
	})
	defer p.Close()
	for _, kind := range []Kind{Calls, Gossip} {
		acceptAll(p.Streams(kind))
		var err error
		for range 3 { // a pause of the machine may end a handshake
			_, err = p.Streams(kind).Dial(t.Context(), Target{Addr: nodeName + ":1"})
			if err == nil {
				break
			}
		}
		if err != nil {
			t.Error(kind, err)
		}
		if err := os.WriteFile(files.CA, nil, 0o600); err != nil { // the old authority must not return
			t.Fatal(err)
		}
	}
}
