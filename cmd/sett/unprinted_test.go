package main

import (
	"bytes"
	"io"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// fullDisk takes no bytes.
type fullDisk struct{}

func (fullDisk) Write([]byte) (int, error) { return 0, syscall.ENOSPC }

func TestUnprintedTokenIsStoredAndNamesTheWayBack(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	o := operator{t, dir, []string{"XDG_CONFIG_HOME=" + dir, "SETT_TIMEOUT=1m"}}
	o.do("secret new --file " + secret)
	_, addr := serveNode(t, dir, "--cluster-secret-file", secret)
	o.do("context set c --use --endpoints " + addr)
	for _, line := range []string{
		"auth enable --store", "token create other --policy admin", "token rotate admin",
		"auth recover --store --cluster-secret-file " + secret,
	} {
		var stderr bytes.Buffer
		code := (&app{out: fullDisk{}, err: &stderr, environ: o.env}).run(t.Context(), o.args(line))
		if code != exitOther || !strings.Contains(stderr.String(), "sett auth recover") {
			t.Errorf("%s: exit code %d, and %q", line, code, &stderr)
		}
		o.run("whoami -o raw", exitDone, "^admin\n")
	}
}

func TestImportThatCannotHandOverItsTokenChangesNothing(t *testing.T) {
	t.Parallel()
	o := newOperator(t, t.TempDir())
	args := o.args("import --from-etcd-snapshot " + etcdFile(t, "/a", 40, etcdUser("root", "root")))
	if (&app{out: io.Discard, err: fullDisk{}, environ: o.env}).run(t.Context(), args) == exitDone {
		t.Error("the import has succeeded")
	}
	o.run("get /a", exitNotFound, "")
}
