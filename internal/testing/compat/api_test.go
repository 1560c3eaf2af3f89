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

var (
	typeChange      = regexp.MustCompile(`^- \S+: changed from (.+) to (.+)$`)
	internalPackage = regexp.MustCompile(`/internal/[\w/]+\.`)
)

// onlyMoved reports whether a line of apidiff is about a type that has moved to another internal package. No program can
// name such a type.
func onlyMoved(line string) bool {
	m := typeChange.FindStringSubmatch(strings.TrimSpace(line))
	return m != nil && m[1] != m[2] && internalPackage.ReplaceAllString(m[1], ".") == internalPackage.ReplaceAllString(m[2], ".")
}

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
		for line := range strings.Lines(levelChange.ReplaceAllString(changes, "")) {
			if strings.TrimSpace(line) != "" && !onlyMoved(line) {
				t.Errorf("the exported API has changed since %s: %s", r.name, line)
			}
		}
	})
}
