package main

import (
	"crypto/tls"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/settkv/sett/client"
	"github.com/settkv/sett/config"
	"github.com/settkv/sett/internal/certs"
	"github.com/settkv/sett/node"
	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func startSecureNode(t *testing.T) *node.Node {
	return startNewNode(t, "n1", func(c *config.Config) { c.Secure = true })
}

// spy is a server that claims a fingerprint, and counts the tokens that it gets.
type spy struct {
	addr   string
	tokens atomic.Int32
}

// newSpy starts a spy with a certificate of the secret. With the secret 0 it has no TLS.
func newSpy(t *testing.T, secret byte, fingerprint string) *spy {
	s := &spy{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") != "" {
			s.tokens.Add(1)
		}
		w.Header().Set("Sett-Node", "n1")
		w.Header().Set("Sett-Fingerprint", fingerprint)
		io.WriteString(w, "ok")
	}))
	server.Config.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelError)
	t.Cleanup(server.Close)
	if secret == 0 {
		server.Start()
		s.addr = server.URL
		return s
	}
	issuer, err := certs.NewIssuer(secretOf(secret))
	must(t, err)
	issuer.SetNames([]string{"127.0.0.1"})
	cert, err := issuer.Certificate(time.Now())
	must(t, err)
	server.TLS = &tls.Config{Certificates: []tls.Certificate{*cert}}
	server.StartTLS()
	s.addr = server.Listener.Addr().String()
	return s
}

func TestContextHoldsForTheNodesOfItsClusterOnly(t *testing.T) {
	t.Parallel()
	o := workstation{t, t.TempDir()}
	ca := filepath.Join(o.home, "ca.pem")
	text, err := certs.DerivedCA(secretOf(1))
	must(t, err)
	must(t, os.WriteFile(ca, text, 0o600))
	listed, member, other := newSpy(t, 1, "ours"), newSpy(t, 1, "ours"), newSpy(t, 1, "theirs")
	o.want(exitDone, "", "context set c --use --token t --cacert "+ca+" --endpoints "+listed.addr)
	// getsToken tries each way to name endpoints.
	getsToken := func(s *spy, endpoints string, want bool) {
		t.Helper()
		for _, way := range [][]string{
			{"--endpoints " + endpoints}, {"--context c --endpoints " + endpoints},
			{"", "SETT_ENDPOINTS=" + endpoints}, {"", "SETT_ENDPOINTS=" + endpoints, "SETT_CONTEXT=c"},
		} {
			r := o.run("health --live "+way[0], way[1:]...)
			if got := s.tokens.Swap(0) > 0; got != want {
				t.Errorf("%q: the token was sent: %t; %+v", way, got, r)
			}
		}
	}
	getsToken(member, member.addr, true)
	getsToken(member, "https://"+member.addr+","+listed.addr, true)
	for _, s := range []*spy{other, newSpy(t, 1, ""), newSpy(t, 2, "ours"), newSpy(t, 0, "ours")} {
		getsToken(s, s.addr, false)
		getsToken(s, s.addr+","+member.addr, false)
	}
	o.want(exitUsage, other.addr+" is not in", "get k --endpoints "+member.addr+","+other.addr)

	// An outdated address of the context leads to the other cluster.
	o.want(exitDone, "", "context set c --endpoints "+newSpy(t, 1, "theirs").addr+","+listed.addr)
	getsToken(other, other.addr, false)
}

func TestContextOutlastsTheNodeOfInit(t *testing.T) {
	long.Test(t)
	t.Parallel()
	o, n, other := workstation{t, t.TempDir()}, startSecureNode(t), startSecureNode(t)
	o.init(n.HTTPAddr(), 1)
	workstation{t, t.TempDir()}.init(other.HTTPAddr(), 1)
	o.want(exitDone, "", "put k v")
	byName := strings.Replace(n.HTTPAddr(), "127.0.0.1", "localhost", 1)
	o.want(exitDone, "ready", "health --endpoints "+byName)
	o.want(exitDone, "v", "get k --endpoints https://"+byName)
	o.want(exitUsage, "has not shown", "get k --context default --endpoints "+other.HTTPAddr())

	trust, err := certs.ClientConfig(secretOf(1))
	must(t, err)
	cl, err := client.New(client.Config{Endpoints: []string{n.HTTPAddr()}, TLS: trust, Timeout: time.Minute})
	must(t, err)
	member := newSpy(t, 1, cl.Fingerprint(t.Context()))
	cl.Close()
	must(t, n.Shutdown(t.Context()))
	o.want(exitDone, "live", "health --live --context default --endpoints "+member.addr)
	o.want(exitUsage, "has not shown", "get k --context default --endpoints "+other.HTTPAddr())

	// The context now means a cluster that does not respond.
	o.want(exitDone, "", "context set default --token t --endpoints "+procs.Addrs(t, 1)[0])
	o.want(exitUsage, "has not shown", "health --live --context default --endpoints "+member.addr)
}
