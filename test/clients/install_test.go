//go:build linux && !race

package clients

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestPipInstallsWithoutANetwork(t *testing.T) {
	long.Test(t)
	t.Parallel()
	need(t, "python3")
	need(t, "pip")
	dir := t.TempDir()
	install := procs.Command("pip", "install", "--no-index", "--no-cache-dir", "--disable-pip-version-check",
		"--target", dir, python.source)
	install.Env = append(install.Env, "PYTHONDONTWRITEBYTECODE=1")
	output(t, install)
	use := procs.Command("python3", "-c", "import sett; sett.Client(); print(sett.__file__)")
	use.Env = append(use.Env, "PYTHONPATH="+dir)
	if file := output(t, use); !strings.HasPrefix(file, dir) {
		t.Errorf("Python has imported %s, which is not in %s", file, dir)
	}
	_, err := os.Stat(filepath.Join(dir, "sett", "py.typed"))
	must(t, err)
}

func TestNpmInstallsWithoutANetwork(t *testing.T) {
	long.Test(t)
	t.Parallel()
	need(t, "npm")
	dir := t.TempDir()
	output(t, procs.Command("npm", "install", "--install-links", "--offline", "--no-audit", "--no-update-notifier",
		"--cache", t.TempDir(), "--prefix", dir, javascript.source))
	use := procs.Command("node", "--input-type=module", "-e", `import { Client } from "sett"; new Client();`)
	use.Dir = dir
	output(t, use)
}
