package compat

import (
	"path/filepath"
	"strings"
	"testing"
)

const module = "github.com/settkv/sett"

// userPackages are the packages whose API programs may use. That does not include the packages below them.
var userPackages = []string{"client", "kv", "wire", "backup", "config", "node"}

// Each change that can keep a program of the last release from compiling has an upgrade step that names it.
func TestGoAPIChangesOnlyWithAnUpgradeStep(t *testing.T) {
	needCompat(t)
	steps, tool := readUpgradeSteps(t), filepath.Join(t.TempDir(), "apidiff")
	_, err := output(command("go", "-C", filepath.Join(root, "scripts", "apidiff"), "build", "-ldflags", "-s -w",
		"-o", tool, "golang.org/x/exp/cmd/apidiff"))
	must(t, err)
	for _, pkg := range userPackages {
		api := filepath.Join(t.TempDir(), "api")
		write := command(tool, "-w", api, module+"/"+pkg)
		write.Dir = pathOf(t, lastRelease.source)
		_, err := output(write)
		must(t, err)
		compare := command(tool, "-incompatible", api, module+"/"+pkg)
		compare.Dir = root
		changes, err := output(compare)
		must(t, err)
		for line := range strings.Lines(changes) {
			if name := changedName(pkg, line); !keepsItsType(line) && !steps.mention("`"+name+"`") {
				t.Errorf("%s does not name `%s`, which has changed:\n%s", steps, name, line)
			}
		}
	}
}

// aliases maps the types that had two names in the last release to the name that stays.
var aliases = strings.NewReplacer("Right", "Permission", "Once", "Idempotency", "Work", "Trace")

// keepsItsType reports whether a line of apidiff only tells that an alias has become the type's own name.
func keepsItsType(line string) bool {
	_, types, _ := strings.Cut(strings.TrimSpace(line), ": changed from ")
	before, after, ok := strings.Cut(types, " to ")
	return ok && aliases.Replace(before) == after
}

// changedName returns the name that a line of apidiff is about, as a program writes it.
func changedName(pkg, line string) string {
	name, _, _ := strings.Cut(strings.TrimPrefix(line, "- "), ": ")
	name, _, _ = strings.Cut(name, ", method set of ")
	return pkg + "." + strings.NewReplacer("(*", "", ")", "").Replace(name)
}

func TestChangedName(t *testing.T) {
	for line, want := range map[string]string{
		"- Once: removed\n":                              "kv.Once",
		"- Undo.Strict: changed from bool to *bool\n":    "kv.Undo.Strict",
		"- (*Txn).Parts: removed\n":                      "kv.Txn.Parts",
		"- Code.Decided, method set of *Code: removed\n": "kv.Code.Decided",
	} {
		if got := changedName("kv", line); got != want {
			t.Errorf("%q is about %s, want %s", line, got, want)
		}
	}
}
