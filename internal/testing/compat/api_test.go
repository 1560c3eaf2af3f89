package compat

import (
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/settkv/sett"

// apidiff builds the tool once, and returns its path.
var apidiff = sync.OnceValues(func() (string, error) {
	tool, source := filepath.Join(work, "apidiff"), filepath.Join(root, "scripts", "apidiff")
	_, err := output(command("go", "-C", source, "build", "-ldflags", "-s -w", "-o", tool, "golang.org/x/exp/cmd/apidiff"))
	return tool, err
})

// levelChange matches a change of fsm.Level. That is the highest feature level of a version, so it is meant to rise.
var levelChange = regexp.MustCompile(`- \./fsm\.Level: value changed from \d+ to \d+`)

// A program that compiled with a release must compile with this version. apidiff leaves out internal packages.
func TestGoAPIIsKept(t *testing.T) {
	forEachRelease(t, func(t *testing.T, r release) {
		tool, api := pathOf(t, apidiff), filepath.Join(t.TempDir(), "api")
		write, compare := command(tool, "-m", "-w", api, module), command(tool, "-m", "-incompatible", api, module)
		write.Dir, compare.Dir = pathOf(t, r.source), root
		_, err := output(write)
		must(t, err)
		changes, err := output(compare)
		must(t, err)
		if changes = strings.TrimSpace(levelChange.ReplaceAllString(changes, "")); changes != "" {
			t.Errorf("the exported API has changed since %s:\n%s", r.name, changes)
		}
	})
}
