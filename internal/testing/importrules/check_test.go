package importrules

import (
	"cmp"
	"fmt"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// source describes a Go file of the module.
type source struct {
	pkg     string // path of the directory in the module, with slashes
	name    string
	imports []string
}

func (s source) isTest() bool { return strings.HasSuffix(s.name, "_test.go") }

// TestImportRules checks all imports of the module against the tables in rules_test.go.
func TestImportRules(t *testing.T) {
	files := readModule(t, filepath.Join("..", "..", ".."))
	for _, complaint := range check(files) {
		t.Error(complaint)
	}
	for _, row := range staleRows(files) {
		t.Error(row)
	}
}

// check returns a message for each violation.
func check(files []source) []string {
	var bad []string
	adapters := map[string][]string{} // package and library → files that import it
	for _, f := range files {
		for _, imp := range f.imports {
			where := path.Join(f.pkg, f.name)
			var complaint string
			switch {
			case imp == module || strings.HasPrefix(imp, module+"/"):
				complaint = checkOurs(f, strings.TrimPrefix(strings.TrimPrefix(imp, module), "/"))
			case strings.Contains(strings.Split(imp, "/")[0], "."):
				lib, r := doorFor(f, imp)
				if r == 0 {
					complaint = "the package may not import this library; see the table doors"
				}
				if r == oneFile && !f.isTest() {
					adapters[f.pkg+" "+lib] = append(adapters[f.pkg+" "+lib], f.name)
				}
			default:
				complaint = checkStandard(f, imp)
			}
			if complaint != "" {
				bad = append(bad, fmt.Sprintf("%s imports %s: %s", where, imp, complaint))
			}
		}
		if _, ok := ours[f.pkg]; !ok {
			bad = append(bad, fmt.Sprintf("%s: package %s has no row in the table", path.Join(f.pkg, f.name), f.pkg))
		}
	}
	for key, names := range adapters {
		if names = slices.Compact(names); len(names) > 1 {
			bad = append(bad, fmt.Sprintf("%s: imported by %s; only one file of the package may import it", key, strings.Join(names, ", ")))
		}
	}
	slices.Sort(bad)
	return slices.Compact(bad)
}

func checkOurs(f source, imp string) string {
	allowed := slices.Concat(ours[f.pkg], ours[everywhere])
	if f.isTest() {
		// An external test may import the package that it tests.
		if imp == f.pkg {
			return ""
		}
		allowed = slices.Concat(allowed, oursInTests[f.pkg], oursInTests[everywhere])
	}
	if slices.Contains(allowed, imp) {
		return ""
	}
	return fmt.Sprintf("%s may import %v", f.pkg, allowed)
}

func doorFor(f source, imp string) (lib string, r reach) {
	for l := range doors {
		if (imp == l || strings.HasPrefix(imp, l+"/")) && len(l) > len(lib) {
			lib = l
		}
	}
	r = cmp.Or(doors[lib][f.pkg], doors[lib][everywhere])
	if r == inTests && !f.isTest() {
		r = 0
	}
	return lib, r
}

func checkStandard(f source, imp string) string {
	if b, ok := banned[imp]; ok && !slices.Contains(b.except, f.pkg) {
		return b.why
	}
	// raftstore/inner.go takes the database out of raft-badger's struct.
	mayReflect := f.isTest() || f.pkg == "internal/storage/badgerhook" || path.Join(f.pkg, f.name) == "raftstore/inner.go"
	if imp == "reflect" && !mayReflect && doors[badger][f.pkg] > 0 {
		return "only badgerhook reaches into Badger"
	}
	if !f.isTest() && slices.Contains(pure, f.pkg) && slices.Contains(impure, imp) {
		return "the state machine has no randomness and no I/O of its own"
	}
	return ""
}

// staleRows returns a message for each row of ours whose package does not exist.
func staleRows(files []source) []string {
	var bad []string
	for pkg := range ours {
		if pkg != everywhere && !slices.ContainsFunc(files, func(f source) bool { return f.pkg == pkg }) {
			bad = append(bad, "the table ours has a row for "+pkg+", but there is no such package")
		}
	}
	slices.Sort(bad)
	return bad
}

func readModule(t *testing.T, root string) []source {
	t.Helper()
	var files []source
	err := filepath.WalkDir(root, func(p string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, p)
		if err != nil {
			return err
		}
		if d.IsDir() {
			return skipDir(root, p, d.Name())
		}
		if !strings.HasSuffix(d.Name(), ".go") {
			return nil
		}
		// Use the parser, not the go tool, to include files of all build tags.
		parsed, err := parser.ParseFile(token.NewFileSet(), p, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		s := source{pkg: filepath.ToSlash(filepath.Dir(rel)), name: d.Name()}
		for _, spec := range parsed.Imports {
			imp, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return fmt.Errorf("%s: import %s: %w", rel, spec.Path.Value, err)
			}
			s.imports = append(s.imports, imp)
		}
		files = append(files, s)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if len(files) == 0 {
		t.Fatalf("no Go file was found under %s", root)
	}
	return files
}

// skipDir skips the directories that the go tool ignores: hidden directories, test data and other modules.
func skipDir(root, p, name string) error {
	if p == root {
		return nil
	}
	if strings.HasPrefix(name, ".") || strings.HasPrefix(name, "_") || name == "testdata" {
		return fs.SkipDir
	}
	if _, err := os.Stat(filepath.Join(p, "go.mod")); err == nil {
		return fs.SkipDir
	}
	return nil
}

// TestCheckReportsEachBrokenRule checks files that each break one rule or none.
func TestCheckReportsEachBrokenRule(t *testing.T) {
	const raft = "github.com/hashicorp/raft"
	one := func(pkg, name string, imports ...string) []source {
		return []source{{pkg: pkg, name: name, imports: imports}}
	}
	for _, c := range []struct {
		name  string
		files []source
		want  string // part of the only message; empty if no rule is broken
	}{
		{"kv with the standard library", one("kv", "kv.go", "errors", "time"), ""},
		{"kv with a library", one("kv", "kv.go", "github.com/gorilla/mux"), "may not import"},
		{"kv upwards", one("kv", "kv.go", module+"/engine"), "may import"},
		{"sideways", one("httpapi", "a.go", module+"/client"), "may import"},
		{"downwards", one("consensus", "a.go", module+"/peer"), ""},
		{"the tree by fsm", one("fsm", "a.go", module+"/internal/storage/tree"), "may import"},
		{"the keyspaces by the format of the log", one("internal/state/command", "a.go", module+"/internal/state/mvcc"), "may import"},
		{"the tree by engine", one("engine", "a.go", module+"/internal/storage/tree"), ""},
		{"Badger's hooks by engine", one("engine", "a.go", module+"/internal/storage/badgerhook"), "may import"},
		{"unsafe in the tree", one("internal/storage/tree", "a.go", "unsafe"), "only badgerhook"},
		{"reflect in engine", one("engine", "a.go", "reflect"), "only badgerhook"},
		{"badger by fsm", one("fsm", "a.go", "github.com/dgraph-io/badger/v2/pb"), "may not import"},
		{"badger's own packages by engine", one("engine", "a.go", "github.com/dgraph-io/badger/v2/pb"), ""},
		{"another library of that name", one("consensus", "a.go", raft+"-boltdb"), "may not import"},
		{"raft in an httpapi test", one("httpapi", "a_test.go", raft), "may not import"},
		{"raft in one file of fsm", one("fsm", "raft.go", raft), ""},
		{"raft in two files of fsm", append(one("fsm", "raft.go", raft), one("fsm", "b.go", raft)...), "only one file"},
		{"raft in a file and a test of fsm", append(one("fsm", "raft.go", raft), one("fsm", "b_test.go", raft)...), ""},
		{"a test library in code", one("fsm", "a.go", "pgregory.net/rapid"), "may not import"},
		{"a test library in a test", one("fsm", "a_test.go", "pgregory.net/rapid"), ""},
		{"an external test of its package", one("fsm", "a_test.go", module+"/fsm"), ""},
		{"an unknown library", one("node", "a.go", "example.com/new"), "may not import"},
		{"an unknown package", one("utils", "a.go"), "has no row"},
		{"the global logger", one("node", "a.go", "log"), "slog"},
		{"randomness in the state machine", one("fsm", "a.go", "crypto/rand"), "randomness"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := check(c.files)
			switch {
			case c.want == "" && len(got) > 0:
				t.Errorf("complains: %v", got)
			case c.want != "" && (len(got) != 1 || !strings.Contains(got[0], c.want)):
				t.Errorf("got %q, want one complaint with %q", got, c.want)
			}
		})
	}
}
