// Package move tests the move from etcd 3.4 to 3.7 and back, with etcd's own programs.
package move

import (
	"path/filepath"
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

func getRelease(t *testing.T, version string) release {
	dir := rig.Release(t, version, "etcdctl", "etcdutl")
	r := release{filepath.Join(dir, "etcd"), filepath.Join(dir, "etcdctl"), filepath.Join(dir, "etcdutl")}
	if version == "3.4" {
		r.etcdutl = r.etcdctl
	}
	return r
}
