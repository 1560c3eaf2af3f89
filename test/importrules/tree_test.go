package importrules

import (
	"cmp"
	"flag"
	"fmt"
	"go/doc"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "write the packages of docs/develop/architecture.md")

// purpose returns the first sentence of a package's comment, without its subject.
func purpose(t *testing.T, pkg string) string {
	t.Helper()
	names, err := filepath.Glob(filepath.Join("../..", pkg, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	var comments []string
	for _, name := range names {
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.PackageClauseOnly|parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		if text := file.Doc.Text(); text != "" && !strings.HasSuffix(name, "_test.go") {
			comments = append(comments, text)
		}
	}
	if len(comments) != 1 {
		t.Fatalf("%s has %d package comments, want 1", pkg, len(comments))
	}
	words := strings.SplitN(new(doc.Package).Synopsis(comments[0]), " ", 3)
	if len(words) < 3 || words[1] != filepath.Base(pkg) {
		t.Fatalf("the comment of %s does not begin with its name: %q", pkg, words)
	}
	return words[2]
}

func TestArchitectureShowsEveryPackage(t *testing.T) {
	const page, begin, end = "../../docs/develop/architecture.md", "<!-- generated -->\n", "<!-- end generated -->"
	packages := slices.SortedFunc(maps.Keys(readProduct(t)), func(a, b string) int {
		return cmp.Or(depth(a)-depth(b), strings.Compare(a, b))
	})
	var table strings.Builder
	table.WriteString("\n| package | it |\n|---|---|\n")
	for _, pkg := range packages {
		if depth(pkg) < depth("cmd") {
			continue
		}
		name := "`" + pkg + "`"
		if slices.Contains(folders, pkg) || pkg == "cmd/sett" {
			name = "**" + name + "**"
		}
		fmt.Fprintf(&table, "| %s | %s |\n", name, purpose(t, pkg))
	}
	table.WriteString("\n")

	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), begin)
	shown, after, _ := strings.Cut(rest, end)
	switch {
	case *update:
		if err := os.WriteFile(page, []byte(before+begin+table.String()+end+after), 0o600); err != nil {
			t.Fatal(err)
		}
	case shown != table.String():
		t.Error("docs/develop/architecture.md is stale: run go test ./test/importrules -run TestArchitecture -update")
	}
}
