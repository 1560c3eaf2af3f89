package compat

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A program that compiled with the baseline must compile with this version. apidiff leaves out internal packages.
func TestGoAPIIsKept(t *testing.T) {
	needCompat(t)
	t.Parallel()
	const module = "github.com/settkv/sett"
	tool, api := filepath.Join(work, "apidiff"), filepath.Join(work, "baseline.api")
	_, err := output(command("go", "-C", filepath.Join(root, "scripts", "apidiff"), "build", "-ldflags", "-s -w", "-o", tool, "golang.org/x/exp/cmd/apidiff"))
	must(t, err)
	write, compare := command(tool, "-m", "-w", api, module), command(tool, "-m", "-incompatible", api, module)
	write.Dir, compare.Dir = pathOf(t, baselineVersion.source), root
	_, err = output(write)
	must(t, err)
	changes, err := output(compare)
	must(t, err)
	// fsm.Level is the highest feature level of a version, so it is meant to rise.
	if changes = strings.TrimSpace(regexp.MustCompile(`- \./fsm\.Level: value changed from 1 to \d+`).ReplaceAllString(changes, "")); changes != "" {
		t.Errorf("the exported API has changed since %s:\n%s", baseline, changes)
	}
}
