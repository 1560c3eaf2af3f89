package importrules

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"strings"
	"testing"
)

const module = "github.com/settkv/sett/"

// graph maps the directory of each package to its imports. Packages of Sett begin with module there.
type graph map[string][]string

// readProduct returns the imports of all files but tests. Unlike the go tool, it reads those of all build tags.
func readProduct(t *testing.T) graph {
	t.Helper()
	root, g := os.DirFS("../.."), graph{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case name != "." && d.IsDir() && (d.Name()[0] == '.' || d.Name() == "testdata" || name == "scripts"):
			return fs.SkipDir
		case !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(token.NewFileSet(), "../../"+name, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		imports := g[path.Dir(name)]
		for _, spec := range file.Imports {
			imports = append(imports, strings.Trim(spec.Path.Value, `"`))
		}
		g[path.Dir(name)] = imports
		return nil
	})
	if err != nil || len(g["fsm"]) == 0 {
		t.Fatalf("read the module: found %d packages, and the error %v", len(g), err)
	}
	return g
}
