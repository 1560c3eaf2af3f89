package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/settkv/sett/test/blackbox"
	"github.com/settkv/sett/test/long"
)

func (o operator) address() string {
	return strings.TrimPrefix(strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS="), "http://")
}

func (o operator) wantActive(want int) {
	o.t.Helper()
	r, err := blackbox.Send(o.t.Context(), http.MethodGet, "http://"+o.address()+"/readyz?active", "")
	if err != nil || r.Status != want {
		o.t.Errorf("the probe gives %v, %v; want %d", r, err, want)
	}
}

func TestRestoredClusterIsActiveOnlyAfterForce(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir, data := t.TempDir(), t.TempDir()
	east, west := newOperator(t, dir), newSavingOperator(t, dir)
	east.do("put k v")
	east.wantActive(http.StatusServiceUnavailable)
	west.do("standby follow --from " + east.address())
	east.wantActive(http.StatusOK)
	west.await("snapshot verify DIR", "up to revision 2,")

	online := newOperator(t, dir)
	online.run("standby switch --force --yes", exitOther, "to the standby")
	online.do("restore DIR --yes")
	operator{t, dir, nil}.do("node restore DIR --id n1 --data-dir " + data + "/data")
	_, addr := serveNode(t, data, "--id", "n1")
	for _, o := range []operator{online, {t, dir, []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}}} {
		o.run("get k", exitDone, "^v")
		o.run("standby status", exitDone, "fails /readyz")
		o.run("standby switch --force", exitUsage, "(?s)BOTH WILL TAKE WRITES.*give --yes")
		o.wantActive(http.StatusServiceUnavailable)
		o.do("standby switch --force --yes", "put k newer")
		o.wantActive(http.StatusOK)
	}
	east.do("put k wrong", "restore DIR --yes")
	east.wantActive(http.StatusOK)
}
