package main

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/faultnet"
)

func TestHealthUsesProbeAddr(t *testing.T) {
	starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Sett-Node", "n1")
		if r.URL.Path != "/livez" || r.Header.Get("Authorization") != "" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer starting.Close()
	ready := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Sett-Node", "n2") }))
	defer ready.Close()
	addr := strings.Replace(starting.URL, "http://127.0.0.1", "0.0.0.0", 1)
	file := filepath.Join(t.TempDir(), "sett.yaml")
	if err := os.WriteFile(file, []byte("probe-addr: "+addr+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	plain := filepath.Join(t.TempDir(), "sett.yaml")
	if err := os.WriteFile(plain, []byte("http-addr: "+ready.Listener.Addr().String()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	probe := "SETT_PROBE_ADDR=" + addr
	for _, c := range []struct {
		environ, args []string
		want          string // on standard output
	}{
		{[]string{probe, "SETT_TOKEN=secret"}, []string{"--live"}, "live\n"},
		{[]string{"SETT_CONFIG=" + file}, []string{"--live"}, "live\n"},
		{[]string{probe}, nil, ""},
		{[]string{"SETT_CONFIG=" + plain}, nil, "ready\n"},
		{[]string{"SETT_HTTP_ADDR=" + ready.Listener.Addr().String()}, nil, "ready\n"},
		{[]string{"SETT_CONFIG=" + file, "SETT_HTTP_ADDR=" + ready.Listener.Addr().String()}, nil, ""},
		{[]string{probe}, []string{"--endpoints", ready.URL}, "ready\n"},
		{[]string{probe, "SETT_ENDPOINTS=" + ready.URL}, nil, "ready\n"},
		{nil, []string{"--live", "--endpoints", starting.URL}, "live\n"},
	} {
		r := sett(t, "", c.environ, append([]string{"health"}, c.args...)...)
		if r.out != c.want || (r.code == exitOther) != (c.want == "") {
			t.Errorf("%v sett health %v: %+v, want %q", c.environ, c.args, r, c.want)
		}
	}
	if r := sett(t, "", []string{"SETT_PROBE_ADDR=" + faultnet.DeadAddr(t)}, "health"); !strings.Contains(r.stderr, "listens on this probe-addr") {
		t.Errorf("nothing listens on probe-addr: %+v", r)
	}
}
