package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/base/pair"
	"github.com/settkv/sett/internal/testing/check"
	"github.com/settkv/sett/internal/testing/long"
)

func (o operator) address() string {
	return strings.TrimPrefix(strings.TrimPrefix(o.env[0], "SETT_ENDPOINTS="), "http://")
}

// wantStatus sends req to o's node.
func (o operator) wantStatus(req *http.Request, want int) {
	o.t.Helper()
	req.URL.Scheme, req.URL.Host = "http", o.address()
	res, err := http.DefaultClient.Do(req)
	check.Must(o.t, err)
	defer res.Body.Close()
	if res.StatusCode != want {
		o.t.Errorf("%s %s: status %d, want %d", req.Method, req.URL, res.StatusCode, want)
	}
}

func (o operator) wantActive(want int, header http.Header) {
	o.t.Helper()
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodGet, "/readyz?active", nil)
	check.Must(o.t, err)
	req.Header = header
	o.wantStatus(req, want)
}

func (o operator) upload(path string) {
	o.t.Helper()
	file, err := os.Open(path)
	check.Must(o.t, err)
	req, err := http.NewRequestWithContext(o.t.Context(), http.MethodPut, "/v1/snapshot", file)
	check.Must(o.t, err)
	o.wantStatus(req, http.StatusOK)
}

func TestClusterRestoredFromAStandbyNeedsAConfirmation(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	east, west := newOperator(t, dir), newSavingOperator(t, dir)
	east.do("put k v")
	west.do("standby follow --from " + east.address())
	west.await("snapshot verify DIR", "up to revision 2,")
	full := west.run("restore DIR --dry-run", exitDone, `revision 2: (\S+)`)[1]
	full = filepath.Join(dir, full)
	online := func(restore func(operator)) func(*testing.T) operator {
		return func(t *testing.T) operator {
			o := newOperator(t, dir)
			restore(o)
			return o
		}
	}
	const advice = "run sett standby confirm"
	for name, restore := range map[string]func(*testing.T) operator{
		"target": online(func(o operator) { o.run("restore DIR --with-setup --yes", exitDone, advice) }),
		"keys":   online(func(o operator) { o.run("restore DIR --keys-only --yes", exitDone, advice) }),
		"file":   online(func(o operator) { o.run("restore --yes "+full, exitDone, advice) }),
		"upload": online(func(o operator) { o.upload(full) }),
		"used": online(func(o operator) {
			o.do("put probe 1")
			o.run("restore DIR --yes", exitDone, advice)
		}),
		"ahead": online(func(o operator) { // another cluster's backup raises the revision far beyond the standby's
			older := filepath.Join(t.TempDir(), "older.backup")
			east.do("backup " + older)
			o.do("restore --yes " + older)
			o.run("restore DIR --yes", exitDone, advice)
		}),
		"prefix": online(func(o operator) {
			o.do("put probe 1")
			o.run("restore DIR --prefix k --yes", exitDone, advice)
		}),
		"import": online(func(o operator) { o.run("import "+full, exitDone, advice) }),
		"twice": func(t *testing.T) operator {
			own := t.TempDir()
			first := newSavingOperator(t, own)
			restored := first.run("restore "+dir+" --yes", exitDone, `at revision (\d+)`)[1]
			first.await("snapshot verify DIR", "up to revision "+restored)
			o := newOperator(t, own)
			o.run("restore DIR --yes", exitDone, advice)
			return o
		},
		"offline": func(t *testing.T) operator {
			data := t.TempDir()
			operator{t, dir, nil}.run("node restore DIR --id n1 --data-dir "+data+"/data", exitDone, advice)
			_, addr := serveNode(t, data, "--id", "n1")
			return operator{t, dir, []string{"SETT_ENDPOINTS=" + addr, "SETT_TIMEOUT=1m"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			o := restore(t)
			o.run("get k", exitDone, "^v")
			if code, _, err := o.try("status", "standby-unconfirmed"); err != nil || code == exitDone {
				t.Errorf("the status exits with %d: %v", code, err)
			}
			o.wantActive(http.StatusServiceUnavailable, http.Header{})
			o.wantActive(http.StatusOK, http.Header{pair.ExpectHeader: {"!source"}})
			o.do("put k newer", "standby confirm --yes", "status")
			o.wantActive(http.StatusOK, http.Header{})
			o.do("restore --yes "+full, "status")
			o.wantActive(http.StatusOK, http.Header{})
		})
	}
	east.do("put k wrong", "restore DIR --yes", "status")
	east.wantActive(http.StatusOK, http.Header{})
}

func TestOldSourceThatIsLostAsAnIdleStandbyNeedsAConfirmation(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	east, west := newSavingOperator(t, dir), newOperator(t, dir)
	east.do("put k v")
	east.await("snapshot verify DIR", "up to revision 2,")
	west.do("standby follow --from "+east.address(), "standby switch --yes")
	o := newOperator(t, dir)
	o.await("restore DIR --dry-run", "backups of a standby")
	o.do("restore DIR --yes")
	o.wantActive(http.StatusServiceUnavailable, http.Header{})
}
