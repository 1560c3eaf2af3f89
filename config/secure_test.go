package config

import (
	"strings"
	"testing"
)

func TestSecureListensEverywhereByDefault(t *testing.T) {
	l, err := Load(Sources{Environ: []string{
		"SETT_SECURE=true", "SETT_CLUSTER_SECRET_FILE=secret", "SETT_RAFT_ADDR=127.0.0.1:7000",
		"SETT_PROBE_TLS=true", "SETT_TLS_CLIENT_CA=ca.pem", "SETT_TLS_NAMES=*.db.example,[::2]",
	}})
	if err != nil {
		t.Fatal(err)
	}
	c := l.Config
	got := strings.Join(append([]string{c.HTTPAddr, c.RaftAddr, c.GossipAddr}, c.TLSNames...), " ")
	if want := "0.0.0.0:8080 127.0.0.1:7000 0.0.0.0:7946 *.db.example ::2"; got != want || len(l.Warnings) > 0 {
		t.Errorf("got %s with the warnings %q, want %s", got, l.Warnings, want)
	}
}

func TestMistakesWithSecureAreNamed(t *testing.T) {
	for environ, want := range map[string]string{
		"SETT_SECURE=true":                    "needs a cluster secret",
		"SETT_SECURE=true SETT_INSECURE=true": "needs a cluster secret",
		"SETT_TLS_NAMES=db:8080":              "without a scheme or a port",
		"SETT_TLS_NAMES=db":                   "has no effect",
	} {
		_, err := Load(Sources{Environ: strings.Fields(environ)})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", environ, err, want)
		}
	}
}
