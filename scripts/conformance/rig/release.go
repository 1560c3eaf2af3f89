package rig

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Release returns a directory with the program etcd of a version from 3.4 to 3.7, and with more of its programs. It
// builds or downloads them, unless CONFORMANCE_ETCDS names a directory that has them as VERSION/etcd.
func Release(t *testing.T, version string, more ...string) (dir string) {
	dir, names := t.TempDir(), append(more, "etcd")
	switch given := os.Getenv("CONFORMANCE_ETCDS"); {
	case given != "":
		dir = filepath.Join(given, version)
	case version == "3.4":
		const unpack = `cd "$0" && apt-get download etcd-server etcd-client && for f in *.deb; do dpkg -x "$f" .; done`
		Output(t, exec.Command("sh", "-c", unpack, dir))
		dir = filepath.Join(dir, "usr", "bin")
	case version == "3.7":
		dir = Tools(t, names...)
	default:
		for _, name := range names {
			Output(t, exec.Command("go", "-C", "../move/testdata/etcd-"+version, "build", "-ldflags=-s -w",
				"-o", filepath.Join(dir, name), tools[name]))
		}
	}
	got, _, _ := strings.Cut(Output(t, exec.Command(filepath.Join(dir, "etcd"), "--version")), "\n")
	if !strings.Contains(got, " "+version+".") {
		t.Fatalf("got %q, want %s: use Debian 12, or set CONFORMANCE_ETCDS", got, version)
	}
	t.Log(got)
	return dir
}
