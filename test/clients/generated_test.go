//go:build linux && !race

package clients

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

// noProxy matches the errors of the go command that mean that it has no source of modules.
var noProxy = regexp.MustCompile(`GOPROXY=off|dial tcp|proxyconnect`)

// The generator runs with its defaults.
func TestGeneratedGoClientWorks(t *testing.T) {
	long.Test(t)
	t.Parallel()
	dir := t.TempDir()
	must(t, os.CopyFS(dir, os.DirFS("testdata/generated")))
	inModule := func(name string, args ...string) *exec.Cmd {
		cmd := procs.Command(name, args...)
		cmd.Dir = dir
		return cmd
	}
	// Each program runs once, so optimizing it would cost more than it saves. The standard library is in the cache.
	build := func(name, pkg string) string {
		const fast = "=-N -l -dwarf=false"
		_, err := procs.Output(t.Context(), inModule("go", "build", "-gcflags", "github.com/..."+fast,
			"-gcflags", "golang.org/x/tools/..."+fast, "-ldflags", "-s -w", "-o", name, pkg))
		if err != nil && noProxy.MatchString(err.Error()) {
			err = errors.Join(err, errors.ErrUnsupported)
		}
		long.Need(t, "the modules of the "+name, err, errors.ErrUnsupported)
		return filepath.Join(dir, name)
	}
	description, err := filepath.Abs("../../httpapi/openapi.yaml")
	must(t, err)
	generator := build("generator", "github.com/oapi-codegen/oapi-codegen/v2/cmd/oapi-codegen")
	output(t, inModule(generator, "-generate", "types,client", "-package", "main", "-o", "client.go", description))
	program := build("program", ".")

	c := startCluster(t, 1)
	cmd := procs.Command(program, c.Nodes[0].URL)
	cmd.Env = append(cmd.Env, "SETT_TOKEN="+c.token, "SSL_CERT_FILE="+c.ca)
	const want = `no token: unauthenticated
status: true
put: 201
put again: precondition-failed
put elsewhere: forbidden
get: app/a b?ü [1] application/json true
incr: 1099511627776
list: 2 app/n
txn: true 1099511627776
delete: 204
job: work 204`
	if got := output(t, cmd); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
