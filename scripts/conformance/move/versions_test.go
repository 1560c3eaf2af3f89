// Package move tests the move from etcd 3.4 to 3.7 and back, with etcd's own programs.
package move

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

func TestMove(t *testing.T) {
	for _, version := range []string{"3.4", "3.5", "3.6", "3.7"} {
		t.Run(version, func(t *testing.T) {
			r := getRelease(t, version)
			for name, test := range map[string]func(*testing.T, release){
				"RoundTrip": testRoundTrip, "Replay": testReplay, "StopUnderLoad": testStopUnderLoad, "Alarm": testAlarm,
				"Fence": testFence, "UnequalMembers": testUnequalMembers,
			} {
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					test(t, r)
				})
			}
		})
	}
}

// release has the paths of the programs of one version of etcd.
type release struct{ etcd, etcdctl, etcdutl string }

// getRelease builds or downloads a version, unless CONFORMANCE_ETCDS names a directory that has it as VERSION/etcd.
func getRelease(t *testing.T, version string) release {
	dir := t.TempDir()
	switch given := os.Getenv("CONFORMANCE_ETCDS"); {
	case given != "":
		dir = filepath.Join(given, version)
	case version == "3.4":
		const unpack = `cd "$0" && apt-get download etcd-server etcd-client && for f in *.deb; do dpkg -x "$f" .; done`
		rig.Output(t, exec.Command("sh", "-c", unpack, dir))
		dir = filepath.Join(dir, "usr", "bin")
	case version == "3.7":
		dir = rig.Tools(t, "etcd", "etcdctl", "etcdutl")
	default:
		for name, module := range map[string]string{"etcd": "server", "etcdctl": "etcdctl", "etcdutl": "etcdutl"} {
			rig.Output(t, exec.Command("go", "-C", "testdata/etcd-"+version, "build", "-ldflags=-s -w",
				"-o", filepath.Join(dir, name), "go.etcd.io/etcd/"+module+"/v3"))
		}
	}
	r := release{filepath.Join(dir, "etcd"), filepath.Join(dir, "etcdctl"), filepath.Join(dir, "etcdutl")}
	if version == "3.4" {
		r.etcdutl = r.etcdctl
	}
	got, _, _ := strings.Cut(rig.Output(t, exec.Command(r.etcd, "--version")), "\n")
	if !strings.Contains(got, " "+version+".") {
		t.Fatalf("got %q, want %s: use Debian 12, or set CONFORMANCE_ETCDS", got, version)
	}
	t.Log(got)
	return r
}
