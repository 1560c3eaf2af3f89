//go:build linux

package importrules

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/settkv/sett/test/long"
	"github.com/settkv/sett/test/procs"
)

func TestCheckSelectsThePackagesThatAChangeReaches(t *testing.T) {
	long.Test(t)
	for _, c := range []struct{ file, selected, spared string }{
		{"fsm/fsm.go", "changed ./fsm", "./internal/storage/engine"},
		{"fsm/fsm.go", "reached ./httpapi", "./raftstore"},
		{"fsm/testdata/names.golden", "changed ./fsm", "./node"},
		{"fsm/fsm_test.go", "reached ./test/importrules", "./node"},
		{"cmd/sett/main.go", "reached ./test/faulttest", "./test/testcluster"},
		{"httpapi/console/static/index.html", "reached ./node", "./fsm"},
		{"docs/reference/configuration.md", "reached ./config", "./fsm"},
		{"go.mod", "changed ./internal/storage/engine", "./scripts/conformance/rig"},
	} {
		cmd := exec.Command("bash", "../../scripts/reach.sh")
		cmd.Stdin = strings.NewReader(c.file)
		out, err := procs.Output(t.Context(), cmd)
		if err != nil || !strings.Contains(out, c.selected+"\n") || strings.Contains(out, c.spared+"\n") {
			t.Errorf("%s: want %s, but not %s; got %v and\n%s", c.file, c.selected, c.spared, err, out)
		}
	}
}
