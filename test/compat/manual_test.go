package compat

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// edit applies an upgrade step to an example of the last release, as its reader would.
type edit struct {
	step          string // words of the step in the changelog
	file          string
	before, after string
}

// edits are the only changes that the examples of the last release need. A release empties the list.
var edits = []edit{
	{"`--partial`", "docs/use/tutorial.md", "sett undo 9 --yes", "sett undo 9 --yes --partial"},
	{"The feature level rises to 6", "docs/reference/api.md", `"feature_level":5`, `"feature_level":6`},
}

// releasedFiles are the patterns of the last release's pages and programs.
var releasedFiles = []string{
	"README.md", "docs/*/*.md", "examples/*/*.sh", "examples/*/*.py", "examples/*/*.mjs", "examples/*/main.go",
	"examples/*/example_test.go", "client/example*_test.go", "node/example_test.go",
}

// runners are the tests that run the manual's examples, by their packages.
var runners = map[string][]string{
	"test/faulttest":  {"TestReadme", "TestTutorial", "TestRESTGuide", "TestAPIExamples", "TestBadgerPage"},
	"examples":        {"TestExamples", "TestRecipes"},
	"examples/badger": {"Example.*"},
	"client":          {"Example.*"},
	"node":            {"Example"},
}

// The tests of this version's manual run in a copy of the source that has the manual of the last release.
func TestExamplesOfTheLastReleaseRun(t *testing.T) {
	needCompat(t)
	dir, steps := sourceWithReleasedFiles(t), readUpgradeSteps(t)
	for _, e := range edits {
		if !steps.mention(e.step) {
			t.Errorf("%s lacks %q, which %s needs", steps, e.step, e.file)
		}
		path := filepath.Join(dir, e.file)
		text, err := os.ReadFile(path)
		must(t, err, os.WriteFile(path, bytes.ReplaceAll(text, []byte(e.before), []byte(e.after)), 0o600))
		if !bytes.Contains(text, []byte(e.before)) {
			t.Errorf("%s does not contain %q", e.file, e.before)
		}
	}
	bin := filepath.Join(t.TempDir(), "sett") // the examples find it by this name
	must(t, os.Symlink(pathOf(t, thisVersion.binary), bin))
	for pkg, tests := range runners {
		t.Run(pkg, func(t *testing.T) {
			t.Parallel()
			cmd := command("go", "-C", dir, "test", "-v", "-vet=off", "-count=1",
				"-run", "^("+strings.Join(tests, "|")+")$", "./"+pkg)
			cmd.Env = append(cmd.Env, "TEST_LONG=1", "SETT_FAULT_BINARY="+bin)
			out, err := output(cmd)
			if err != nil {
				t.Fatalf("an example of %s fails. Mend this version, or add an upgrade step to the changelog and to edits."+
					"\n%v\n%s", lastRelease.name, err, out)
			}
			if skipped := regexp.MustCompile("SKIPPED: .*").FindString(out); skipped != "" {
				t.Skip(skipped)
			}
			for _, test := range tests {
				if !regexp.MustCompile(`(?m)^--- PASS: ` + test + " ").MatchString(out) {
					t.Errorf("%s has not run:\n%s", test, out)
				}
			}
		})
	}
}

// sourceWithReleasedFiles returns a copy of this version's source, with releasedFiles from the last release. The
// packages for users have no other tests there.
func sourceWithReleasedFiles(t *testing.T) (dir string) {
	dir = t.TempDir()
	add := func(source, name string) {
		path := filepath.Join(dir, name)
		info, err := os.Lstat(filepath.Join(source, name))
		if errors.Is(err, fs.ErrNotExist) || err == nil && !info.Mode().IsRegular() {
			return // git also lists links, and a deleted file until the deletion is staged
		}
		content, err := os.ReadFile(filepath.Join(source, name))
		must(t, err)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, info.Mode()))
	}
	files, err := output(command("git", "-C", root, "ls-files", "--cached", "--others", "--exclude-standard"))
	must(t, err)
	for _, name := range strings.Split(strings.TrimSpace(files), "\n") {
		if !strings.HasSuffix(name, "_test.go") || !slices.Contains(userPackages, filepath.Dir(name)) {
			add(root, name)
		}
	}
	// Only the last release has the recipes, so their tests join those of the examples only here.
	must(t, os.CopyFS(filepath.Join(dir, "examples"), os.DirFS(filepath.Join(root, "test/compat/testdata/recipes"))))
	released := pathOf(t, lastRelease.source)
	for _, pattern := range releasedFiles {
		names, err := fs.Glob(os.DirFS(released), pattern)
		if err != nil || len(names) == 0 {
			t.Fatalf("%s has no file %s: %v", lastRelease.name, pattern, err)
		}
		for _, name := range names {
			add(released, name)
		}
	}
	return dir
}
