//go:build unix

package main

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/kv/input"
	"github.com/settkv/sett/test/long"
)

// getReady requests /readyz at an address, with TLS unless cfg is nil.
func getReady(t *testing.T, network, addr string, cfg *tls.Config) error {
	t.Helper()
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	url := "https://localhost/readyz"
	if cfg == nil {
		url = "http://localhost/readyz"
	}
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	resp, err := (&http.Transport{DialContext: dial, TLSClientConfig: cfg, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("status %d", resp.StatusCode)
	}
	return nil
}

// newClientOf returns the TLS settings of a client with a new certificate from the authority in dir, and a file that revokes it.
func newClientOf(t *testing.T, dir, name string) (cfg *tls.Config, crl string) {
	t.Helper()
	ca, err := input.KeyPair(filepath.Join(dir, "ca.pem"), filepath.Join(dir, "ca-key.pem"))
	must(t, err)
	key := ca.PrivateKey.(crypto.Signer)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}, ca.Leaf, key.Public(), key)
	must(t, err)
	leaf, err := x509.ParseCertificate(der)
	must(t, err)
	cfg = &tls.Config{RootCAs: x509.NewCertPool(), Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	cfg.RootCAs.AddCert(ca.Leaf)
	ca.Leaf.KeyUsage |= x509.KeyUsageCRLSign
	entries := []x509.RevocationListEntry{{SerialNumber: leaf.SerialNumber, RevocationTime: time.Now()}}
	list, err := x509.CreateRevocationList(rand.Reader, &x509.RevocationList{Number: big.NewInt(1), RevokedCertificateEntries: entries}, ca.Leaf, key)
	must(t, err)
	crl = filepath.Join(t.TempDir(), "crl")
	must(t, os.WriteFile(crl, list, 0o600))
	return cfg, crl
}

func TestStandInRestrictsTLSOnEverySocket(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, urls := t.TempDir(), freeURLs(t, "https", 3)
	must(t, certs.Make(dir, []string{"localhost"}))
	good, _ := newClientOf(t, dir, "app")
	otherHost, _ := newClientOf(t, dir, "other")
	revoked, crl := newClientOf(t, dir, "app")
	newer, otherSuite := good.Clone(), good.Clone()
	newer.MinVersion, otherSuite.CipherSuites = tls.VersionTLS13, []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384}
	socket := strings.TrimSuffix(dir, filepath.Base(dir)) + "s" // the path of a socket must be short
	ready, _ := startStandIn(t, fmt.Sprintf("--data-dir %s --cert-file %[1]s/server.pem --key-file %[1]s/server-key.pem --trusted-ca-file %[1]s/ca.pem "+
		"--client-crl-file %s --client-cert-allowed-hostname app --tls-max-version TLS1.2 --cipher-suites TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305 "+
		"--listen-client-urls unixs://%s,unix://%[3]s2,%s --listen-metrics-urls %s --listen-peer-urls %s --peer-auto-tls", dir, crl, socket, urls[0], urls[1], urls[2]))
	ready()
	must(t, getReady(t, "unix", socket+"2", nil))
	for addr, network := range map[string]string{socket: "unix", urls[0][len("https://"):]: "tcp", urls[1][len("https://"):]: "tcp"} {
		must(t, getReady(t, network, addr, good))
		for name, cfg := range map[string]*tls.Config{"plain text": nil, "another host": otherHost, "revoked": revoked, "TLS 1.3": newer, "another suite": otherSuite} {
			if getReady(t, network, addr, cfg) == nil {
				t.Errorf("%s admits a client with %s", addr, name)
			}
		}
	}
}

func TestStandInAppliesOnlyChangedFlags(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, urls := t.TempDir(), freeURLs(t, "http", 2)
	run := func(flags string, want ...string) (stop func() string) {
		t.Helper()
		ready, stop := startStandIn(t, fmt.Sprintf("--data-dir %s --listen-client-urls %s --listen-peer-urls %s %s", dir, urls[0], urls[1], flags))
		ready()
		_, body := httpDo(t, "GET", urls[0]+"/v1/cluster", "")
		for _, text := range want {
			if !strings.Contains(body, text) {
				t.Errorf("%s: want %s in %s", flags, text, body)
			}
		}
		return stop
	}
	stop := run("--max-request-bytes 2000000", `"max_request_bytes":2000000`)
	sett(t, "", nil, "settings", "set", "max-request-bytes=3000000", "--endpoints", urls[0])
	stop()
	run("--max-request-bytes 2000000 --auto-compaction-retention 2", `"max_request_bytes":3000000`, `"history_retention":"2h"`)()
	run("--max-request-bytes 4000000", `"max_request_bytes":4000000`, `"history_retention":"87`)()
}

func TestStandInMovesPeersToTLSWithoutAnOutage(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, clients, plain, secure := t.TempDir(), freeURLs(t, "http", 3), freeURLs(t, "http", 3), freeURLs(t, "https", 3)
	must(t, certs.Make(dir, []string{"localhost"}))
	secure[0] = strings.Replace(plain[0], "http", "https", 1) // the others change their port
	files := fmt.Sprintf(" --peer-trusted-ca-file %s/ca.pem --peer-cert-file %[1]s/server.pem --peer-key-file %[1]s/server-key.pem"+
		" --peer-client-cert-file %[1]s/client.pem --peer-client-key-file %[1]s/client-key.pem", dir)
	var readies [3]func()
	var stops [3]func() string
	start := func(i int, peers string) {
		readies[i], stops[i] = startStandIn(t, fmt.Sprintf("--name n%d --data-dir %s/%[1]d --listen-client-urls %[3]s --initial-cluster n0=%s,n1=%s,n2=%s --listen-peer-urls %s",
			i, dir, clients[i], plain[0], plain[1], plain[2], peers))
	}
	for i := range 3 {
		start(i, plain[i])
	}
	for _, ready := range readies {
		ready()
	}
	for step := range 6 {
		i := step % 3
		stops[i]()
		if r := sett(t, "", nil, "put", "k", fmt.Sprint(step), "--endpoints", clients[(i+1)%3]); r.code != 0 {
			t.Fatalf("step %d: %+v", step, r)
		}
		if step < 3 {
			start(i, plain[i]+","+secure[i]+files)
		} else {
			start(i, secure[i]+files)
		}
		readies[i]()
		if r := sett(t, "", nil, "get", "k", "--endpoints", clients[i]); r.out != fmt.Sprint(step) {
			t.Fatalf("step %d: %+v", step, r)
		}
	}
}
