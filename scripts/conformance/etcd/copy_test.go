//go:build e2e

package etcd

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/settkv/sett/scripts/conformance/rig"
)

const module = "go.etcd.io/etcd/tests/v3"

// edits change the framework of the suite integration, which runs etcd's server inside the test. With testdata/external.go,
// each member is a process instead, and has addresses of TCP.
var edits = []struct{ pattern, replacement string }{
	{`(\tServer +\*)etcdserver\.EtcdServer`, "${1}External"},
	{`\(m \*Member\) Launch\(`, "(m *Member) unusedLaunch("},
	{`(if |v3rpc\.Server\(|v3client\.New\()m\.Server([,)])`, "${1}m.Server.EtcdServer$2"},
	{`(URLScheme(?:TLS)? += ")unix`, "${1}http"},
	{`%05d%05d(", c\+BasePort), os\.Getpid\(\)`, "%d$1"},
	{`transport\.NewUnixListener\(addr\)`, `net.Listen("tcp", addr)`},
}

// copySuites returns a temporary copy of etcd's tests with the edits, and a go.mod that uses it. An overlay can't do that,
// because it may not replace files of the module cache.
func copySuites(t *testing.T) (source, modfile string) {
	source, modfile = t.TempDir(), filepath.Join(t.TempDir(), "go.mod")
	rig.Must(t, os.CopyFS(source, os.DirFS(rig.Source(t, module))))
	framework := filepath.Join(source, "framework", "integration")
	rig.Must(t, os.CopyFS(framework, os.DirFS("testdata")))
	text, err := os.ReadFile(filepath.Join(framework, "cluster.go"))
	rig.Must(t, err)
	for _, e := range edits {
		pattern := regexp.MustCompile(e.pattern)
		if !pattern.Match(text) {
			t.Fatalf("this version of etcd's framework has nothing that matches %s; adapt the edits", pattern)
		}
		text = pattern.ReplaceAll(text, []byte(e.replacement))
	}
	rig.Must(t, os.WriteFile(filepath.Join(framework, "cluster.go"), text, 0o600))
	rig.Must(t, os.Remove(filepath.Join(source, "integration", "cache_test.go"))) // it needs a module that can't be downloaded
	rig.Output(t, exec.Command("cp", "../go.mod", "../go.sum", filepath.Dir(modfile)))
	rig.Output(t, exec.Command("go", "mod", "edit", "-replace", module+"="+source, modfile))
	return source, modfile
}
