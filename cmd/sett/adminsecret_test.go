package main

import (
	"crypto/tls"
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/check"
)

func TestAdminSecretGivesItsTokenOnlyToItsNodes(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "secret")
	check.Must(t, os.WriteFile(file, []byte(sett(t, "", nil, "secret", "new").out), 0o600))
	secrets, err := (&config.Config{ClusterSecretFile: file}).Secrets()
	check.Must(t, err)
	issuer, err := certs.NewIssuer(secrets)
	check.Must(t, err)
	token, err := node.RecoveryToken(secrets[0])
	check.Must(t, err)

	logins := make(chan string, 100)
	record := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		logins <- r.Header.Get("Authorization")
		w.WriteHeader(http.StatusForbidden)
	})
	plain, other := httptest.NewServer(record), httptest.NewTLSServer(record)
	own := httptest.NewUnstartedServer(record)
	own.TLS = &tls.Config{Certificates: []tls.Certificate{*issuer.Proof()}}
	own.StartTLS()
	for _, s := range []*httptest.Server{own, plain, other} {
		t.Cleanup(s.Close)
	}
	otherCA := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: other.Certificate().Raw}))
	for _, c := range []struct{ endpoint, flag, want string }{
		{own.URL, "--timeout=1m", "Bearer " + token},
		{own.URL, "--token=app", "Bearer app"},
		{own.URL, "--token=", ""},
		{plain.URL, "--timeout=1m", ""},
		{other.URL, "--cacert=" + otherCA, ""},
		{other.URL, "--timeout=200ms", "no request"},
	} {
		r := sett(t, "", []string{adminSecretVariable + "=" + file}, "get", "k", "--endpoints", c.endpoint, c.flag)
		got := "no request"
		for len(logins) > 0 {
			got = <-logins
		}
		if got != c.want {
			t.Errorf("%s %.20s: got %q, want %q: %s", c.endpoint, c.flag, got, c.want, r.stderr)
		}
	}
}
