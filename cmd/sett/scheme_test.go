package main

import (
	"net"
	"path/filepath"
	"testing"

	"github.com/settkv/sett/test/long"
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

	plain := newFake(t)
	run("put k v --token t --timeout 200ms --endpoints "+plain.Listener.Addr().String(), exitUnavailable, "")
	if got := plain.authorization(); got != "(no request)" {
		t.Errorf("a node without TLS got the token %q", got)
	}
	run("get k --endpoints "+plain.URL, exitDone, "raw")
}
