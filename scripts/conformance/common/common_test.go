//go:build e2e

// Package common runs etcd's own tests of the API, unchanged. They drive the server with etcdctl.
package common

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	_ "go.etcd.io/etcd/tests/v3/common" // keeps the suite's dependencies in go.mod

	"github.com/settkv/sett/scripts/conformance/rig"
)

// supported leaves out the tests of users and roles, of alarms, and those that add members which do not exist.
const supported = `TestKV|TestTxn|TestLeaseGrant|TestWatch$|TestCompact$|TestStatus$|TestEndpoint|TestMemberList$`

func TestCommon(t *testing.T) {
	suite, dir := rig.Suite(t, "common.test", "go.etcd.io/etcd/tests/v3/common", "-tags=e2e"), t.TempDir()
	for name, target := range map[string]string{
		"etcd": rig.Program(t), "etcdctl": rig.Tool(t, "go.etcd.io/etcd/etcdctl/v3"),
		"fixtures": filepath.Join(rig.Source(t, "go.etcd.io/etcd/tests/v3"), "fixtures"),
	} {
		rig.Must(t, os.Symlink(target, filepath.Join(dir, name)))
	}
	rig.Must(t, os.Mkdir(filepath.Join(dir, "work"), 0o700)) // the suite reads ../fixtures
	rig.Each(t, suite, supported, func(t *testing.T, args ...string) *exec.Cmd {
		// The tests use fixed ports and leave servers behind, so each gets a network and a process table of its own.
		alone := []string{"--map-root-user", "--net", "--pid", "--fork", "--kill-child", "sh", "-c", `ip link set lo up && "$@"`, "sh"}
		cmd := exec.CommandContext(t.Context(), "unshare", append(append(alone, args...), "-bin-dir", dir)...)
		cmd.Dir, cmd.Env = filepath.Join(dir, "work"), append(os.Environ(), "E2E_TEST_MINIMAL=1")
		return cmd
	})
}
