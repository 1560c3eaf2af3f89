package kubernetes

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	_ "k8s.io/apiextensions-apiserver/test/integration" // keeps the suite's dependencies in go.mod

	"github.com/settkv/sett/scripts/conformance/rig"
)

// TestExtensions runs the integration tests of the API server for custom resources, unchanged.
func TestExtensions(t *testing.T) {
	const module, cases = "k8s.io/apiextensions-apiserver", "ratcheting_test_cases"
	// One test expects this name in the user agent.
	suite := rig.Suite(t, "integration.test", module+"/test/integration")
	source, c, root := rig.Source(t, module), rig.Start(t, 1), t.TempDir()
	// The suite keeps certificates beside its source. In a build with -trimpath it finds that by the variables of Bazel.
	certificates := filepath.Join("pkg", "cmd", "server", "testing", "testdata")
	trimmed := rig.Output(t, exec.Command("go", "list", "-m", "-f", "{{.Path}}@{{.Version}}", module))
	rig.Must(t, os.CopyFS(filepath.Join(root, trimmed, certificates), os.DirFS(filepath.Join(source, certificates))))
	rig.Each(t, suite, "^Test", func(t *testing.T, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), "KUBE_INTEGRATION_ETCD_URL="+c.Endpoints[0], "TEST_SRCDIR="+root, "TEST_WORKSPACE=.")
		rig.Must(t, os.CopyFS(filepath.Join(cmd.Dir, cases), os.DirFS(filepath.Join(source, "test", "integration", cases))))
		return cmd
	})
}
