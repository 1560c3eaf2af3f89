package badgerhook

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

const badgerPath = "github.com/dgraph-io/badger/v2"

// source has the declarations of a package. A method has the name that the linker gives it, such as (*DB).pushHead.
type source struct {
	funcs   map[string]*ast.FuncDecl
	structs map[string]*ast.StructType
}

func parseSource(t *testing.T, dir string) source {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	s := source{map[string]*ast.FuncDecl{}, map[string]*ast.StructType{}}
	for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				name := n.Name.Name
				if n.Recv != nil {
					name = "(" + typesOf(n.Recv)[0] + ")." + name
				}
				s.funcs[name] = n
				return false
			case *ast.TypeSpec:
				s.structs[n.Name.Name], _ = n.Type.(*ast.StructType)
			}
			return true
		})
	}
	return s
}

func parseBadger(t *testing.T) source {
	t.Helper()
	dir, err := exec.Command("go", "list", "-f", "{{.Dir}}", badgerPath).Output()
	if err != nil {
		t.Fatalf("find the source of Badger: %v", err)
	}
	return parseSource(t, strings.TrimSpace(string(dir)))
}

// typesOf returns the type of each field or parameter.
func typesOf(lists ...*ast.FieldList) (all []string) {
	for _, list := range lists {
		if list == nil {
			continue
		}
		for _, f := range list.List {
			all = append(all, slices.Repeat([]string{types.ExprString(f.Type)}, max(1, len(f.Names)))...)
		}
	}
	return all
}

// inBadgersWords spells a type of this package as Badger's own package does.
var inBadgersWords = strings.NewReplacer("badger.", "", "sst.", "table.", "FlushTask", "flushTask", "ValuePointer", "valuePointer")

func sameType(ours, theirs string) bool {
	if ours == "unsafe.Pointer" {
		return strings.HasPrefix(theirs, "*")
	}
	return inBadgersWords.Replace(ours) == theirs
}

func TestLinkedFunctionsHaveBadgersSignatures(t *testing.T) {
	badger, linked := parseBadger(t), 0
	for name, ours := range parseSource(t, ".").funcs {
		if ours.Body != nil {
			continue
		}
		linked++
		directive := ours.Doc.List[len(ours.Doc.List)-1].Text
		theirs := badger.funcs[strings.TrimPrefix(directive, "//go:linkname "+name+" "+badgerPath+".")]
		if theirs == nil {
			t.Errorf("Badger has no function for %s", directive)
			continue
		}
		if got, want := typesOf(ours.Type.Params), typesOf(theirs.Recv, theirs.Type.Params); !slices.EqualFunc(got, want, sameType) {
			t.Errorf("%s takes %v, but Badger's function takes %v", name, got, want)
		}
		if got, want := typesOf(ours.Type.Results), typesOf(theirs.Type.Results); !slices.EqualFunc(got, want, sameType) {
			t.Errorf("%s returns %v, but Badger's function returns %v", name, got, want)
		}
	}
	if linked == 0 {
		t.Error("no linked function was found")
	}
}

func TestMirroredStructsHaveBadgersFields(t *testing.T) {
	badger, own := parseBadger(t), parseSource(t, ".")
	for _, name := range []string{"FlushTask", "ValuePointer"} {
		ours, theirs := own.structs[name], badger.structs[inBadgersWords.Replace(name)]
		if ours == nil || theirs == nil {
			t.Fatalf("the struct %s is missing", name)
		}
		if got, want := typesOf(ours.Fields), typesOf(theirs.Fields); !slices.EqualFunc(got, want, sameType) {
			t.Errorf("%s has the fields %v, but Badger's has %v", name, got, want)
		}
	}
}
