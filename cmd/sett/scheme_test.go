package main

import (
	"net"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/internal/testing/long"
)

func TestCAImpliesHTTPS(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, other := t.TempDir(), t.TempDir()
	run := matching(t, "SETT_CACERT="+filepath.Join(dir, "ca.pem"), "SETT_TIMEOUT=1m")
	run("cert "+dir, exitDone, "")
	run("cert "+other, exitDone, "")
	_, addr := serveNode(t, dir, "--tls-cert", dir+"/server.pem", "--tls-key", dir+"/server-key.pem")
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer silent.Close()
	down := silent.Addr().String()
	run("put k v --endpoints "+addr+","+down, exitDone, "^created.*\n$")
	run("get k --endpoints "+addr+" --cacert "+other+"/ca.pem", exitUnavailable, "unknown authority")
	run("health --timeout 100ms --endpoints "+down, exitOther, "")

	// A cluster without TLS stays reachable, also if it is still starting.
	plain := httptest.NewUnstartedServer(newFake(t).Config.Handler)
	plain.Listener = &startingListener{Listener: plain.Listener}
	plain.Start()
	defer plain.Close()
	run("get k --endpoints "+plain.Listener.Addr().String(), exitDone, "has no TLS")
}

// startingListener closes its first connection, like Docker's proxy before the node listens.
type startingListener struct {
	net.Listener
	started bool
}

func (l *startingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil || l.started {
		return conn, err
	}
	l.started = true
	conn.Close()
	return l.Listener.Accept()
}
