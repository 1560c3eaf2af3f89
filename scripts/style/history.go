package main

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// sources is the end of a git command that selects the checked files.
var sources = []string{"--", "*.go", "*.sh", ".ci/run", ":!*/testdata/*"}

// line is a line of a file. Its text has single spaces, because gofmt aligns a line when its neighbours change.
type line struct{ file, text string }

func newLine(file, text string) line { return line{file, strings.Join(strings.Fields(text), " ")} }

// oldLines counts the lines of a commit.
type oldLines struct {
	inFile   map[line]int
	anywhere map[string]int
}

func linesAt(commit string) (oldLines, error) {
	old := oldLines{map[line]int{}, map[string]int{}}
	args := []string{"grep", "-z", "--no-color", "--no-line-number", "--no-column", "-e", "", commit}
	out, err := git(append(args, sources...)...)
	for match := range strings.Lines(out) {
		file, text, _ := strings.Cut(strings.TrimPrefix(match, commit+":"), "\x00")
		l := newLine(file, text)
		old.inFile[l]++
		old.anywhere[l.text]++
	}
	return old, err
}

// remove deletes the findings on old lines. Each old line excuses one finding, preferably in the same file. So a moved
// line is old, and a copy is new.
func (old oldLines) remove(findings []finding) []finding {
	findings = slices.DeleteFunc(findings, func(f finding) bool {
		return take(old.inFile, f.line) && take(old.anywhere, f.text)
	})
	return slices.DeleteFunc(findings, func(f finding) bool { return take(old.anywhere, f.text) })
}

// take lowers the count of key, and reports whether the count was positive.
func take[K comparable](counts map[K]int, key K) bool {
	counts[key]--
	return counts[key] >= 0
}

// sourceFiles lists the checked files of the working tree, including untracked ones.
func sourceFiles() ([]string, error) {
	out, err := git(append([]string{"ls-files", "-z", "-co", "--exclude-standard"}, sources...)...)
	files := strings.FieldsFunc(out, func(r rune) bool { return r == 0 })
	slices.Sort(files)
	return slices.Compact(files), err // a file with a conflict is listed several times
}

// commitOrOldest returns commit if the clone has it, and otherwise the oldest commit of the current branch.
func commitOrOldest(commit string) (string, error) {
	if _, err := git("cat-file", "-e", commit+"^{commit}"); err == nil {
		return commit, nil
	}
	out, err := git("rev-list", "--first-parent", "--max-parents=0", "HEAD")
	return strings.TrimSpace(out), err
}

func git(args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, &stderr)
	}
	return string(out), nil
}
