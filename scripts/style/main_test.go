package main

import (
	"os"
	"strings"
	"testing"

	"github.com/settkv/sett/internal/testing/check"
)

func source(body string) string { return "package p\nfunc f() {\n" + body + "\n}\n" }

func TestRules(t *testing.T) {
	for body, want := range map[string]int{
		"\t//" + strings.Repeat("é", 117):          0,
		"\t//" + strings.Repeat("é", 118):          1,
		"_ = `\n" + strings.Repeat("x", 121) + "`": 0,
		"_ = `" + strings.Repeat("x", 121) + "`":   1,
		"if x := g(); x {}":                        0,
		"if x = g(); x {}":                         1,
		"if g(); x {}":                             1,
		"if x {} else if n++; y {}":                1,
		"a, b = b, a":                              0,
		"a, b, c := g()":                           0,
		"a, b, c := 1, 2, 3":                       1,
		"var a, b, c = 1, 2, 3":                    1,
	} {
		if got, err := inspect("a.go", source(body)); err != nil || len(got) != want {
			t.Errorf("%s: %v, %v; want %d findings", body, got, err, want)
		}
	}
}

func TestOnlyNewLinesAreChecked(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, name := range []string{"GIT_DIR", "GIT_INDEX_FILE", "GIT_WORK_TREE"} { // git sets them for a hook
		t.Setenv(name, "")
		check.Must(t, os.Unsetenv(name))
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	write := func(file, body string) { check.Must(t, os.WriteFile(file, []byte(source(body)), 0o600)) }
	expect := func(what, base, output string, fails bool) {
		t.Helper()
		var out strings.Builder
		if err := run(&out, base); (err != nil) != fails || !strings.HasPrefix(out.String(), output) {
			t.Errorf("%s: %q, %v", what, &out, err)
		}
	}
	write("old.go", "if g(); x {}")
	expect("an archive", baseline, "!!! SKIPPED", false)

	for _, args := range []string{"init", "add .", "-c user.name=n -c user.email=n@example.com commit -m old"} {
		_, err := git(strings.Fields(args)...)
		check.Must(t, err)
	}
	expect("an old line", "HEAD", "", false)
	expect("an old line without the baseline", baseline, "!!! SKIPPED", false)

	write("new.go", "\tif g(); x {}")
	expect("a copy", "HEAD", "new.go:3: ", true)
	expect("a copy without the baseline", baseline, "!!! SKIPPED", true)

	check.Must(t, os.Remove("old.go"))
	expect("a moved line", "HEAD", "", false)

	write("new.go", "if g(); y {}")
	expect("a changed line", "HEAD", "new.go:3: ", true)
}
