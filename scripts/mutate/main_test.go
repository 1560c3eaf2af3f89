package main

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/settkv/sett/test/check"
	"github.com/settkv/sett/test/long"
)

const product = `package p
import "math"
const start = 0
func Sum[T ~int](_ string, values ...T) (sum T) {
	sum, step := start, T(math.Abs(1))
outer:
	for _, v := range values {
		sum += v * step
		continue outer
	}
	return
}
func Exit(exit func(int)) {
	_ = exit
}
func Calm() {
	_ = recover()
}
`

const tests = `package p
import ("os"; "os/exec"; "testing")
func TestSum(t *testing.T) { if Sum("", 1, 2) != 3 { t.Fail() } }
func TestLong(t *testing.T) { if os.Getenv("TEST_LONG") != "1" { t.Skip() }; TestSum(t) }
func TestBuilds(t *testing.T) { if exec.Command("go", "test", "-vet=off", "-run=Sum").Run() != nil { t.Fail() } }
func TestFails(t *testing.T) { t.Fail() }
func TestSkips(t *testing.T) { t.Skip() }
func TestExit(t *testing.T) { Exit(os.Exit) }
func TestCalm(t *testing.T) { defer Calm(); panic(1) }
`

// patchOf returns a patch that replaces the whole file.
func patchOf(test, before, after string) string {
	prefixed := func(sign, text string) string { return sign + strings.Join(slices.Collect(strings.Lines(text)), sign) }
	return fmt.Sprintf("Rule: none\nTest: ./p %s\n\n--- a/p/p.go\n+++ b/p/p.go\n@@ -1,%d +1,%d @@\n%s%s", test,
		strings.Count(before, "\n"), strings.Count(after, "\n"), prefixed("-", before), prefixed("+", after))
}

func TestVerdicts(t *testing.T) {
	long.Test(t)
	t.Chdir(t.TempDir())
	change := func(test string, pairs ...string) string {
		return patchOf(test, product, strings.NewReplacer(pairs...).Replace(product))
	}
	withImport := change("TestSum", `"math"`, `"cmp"`, "math.Abs(1)", "cmp.Or(2)")
	cases := map[string]struct {
		patch, want string
		separate    bool
	}{
		"body":            {change("TestSum", "+=", "-="), "caught", false},
		"long":            {change("TestLong", "+=", "-="), "caught", false},
		"import":          {withImport, "caught", false},
		"same-import":     {withImport, "caught", false},
		"constant":        {change("TestSum", "start = 0", "start = 1"), "caught", true},
		"built-by-test":   {change("TestBuilds", "+=", "-="), "caught", false},
		"harmless":        {change("TestSum", "v * step", "step * v"), "MISSED", false},
		"recover":         {change("TestCalm", "_ = recover", "recover"), "MISSED", true},
		"compile-error":   {change("TestSum", "v * step", "missing"), "ERROR.*does not build", true},
		"unused-import":   {change("TestSum", "math.Abs(1)", "2"), "ERROR.*does not build", true},
		"failing-control": {change("TestFails", "+=", "-="), "ERROR.*without the patch", false},
		"skipped":         {change("TestSkips", "+=", "-="), "ERROR.*no test ran", false},
		"no-test":         {change("TestNone", "+=", "-="), "ERROR.*no test ran", false},
		"crash":           {change("TestExit", "_ = exit", "exit(3)"), "ERROR.*without a failed test", false},
		"stale":           {patchOf("TestSum", tests, product), "ERROR.*does not apply", false},
	}
	check.Must(t, writeFile("go.mod", []byte("module example.com/m\ngo 1.26\n")),
		writeFile("p/p.go", []byte(product)), writeFile("p/p_test.go", []byte(tests)))
	for name, c := range cases {
		check.Must(t, writeFile(name, []byte(c.patch)))
	}
	before := check.Files(t, ".")

	var out strings.Builder
	if err := run(t.Context(), &out, slices.Sorted(maps.Keys(cases))); err == nil {
		t.Error("the run passed although mutants were missed")
	}
	has := func(line string) bool { return regexp.MustCompile("(?m)^" + line).MatchString(out.String()) }
	for name, c := range cases {
		if !has(name+" +./p +"+c.want) || has(name+" has a separate build") != c.separate {
			t.Errorf("%s: want %s, and a separate build: %t", name, c.want, c.separate)
		}
	}
	if !maps.Equal(before, check.Files(t, ".")) {
		t.Error("the working tree has changed")
	}
	if t.Failed() { // the output has results of tests, which CI would take for this package's
		t.Log(&out)
	}
}
