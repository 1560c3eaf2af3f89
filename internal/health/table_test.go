package health

import (
	"bytes"
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/settkv/sett/kv"
	"github.com/settkv/sett/test/check"
)

var update = flag.Bool("update", false, "write the tables of docs/reference/findings.md")

const root = "../.."

// sourceRow is a row as table.go declares it.
type sourceRow struct {
	name   string
	fields []string
}

func (r sourceRow) isCheck() bool { return len(r.fields) == 4 }

func parse(t *testing.T, path string) *ast.File {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
	check.Must(t, err)
	return file
}

// readTable returns the blocks of table.go. It reads the source, because the program needs no list of the rows.
func readTable(t *testing.T) (blocks [][]sourceRow) {
	t.Helper()
	table, values := parse(t, "table.go"), map[string]ast.Expr{}
	for _, file := range []*ast.File{table, parse(t, "codes.go")} {
		for n := range ast.Preorder(file) {
			if spec, ok := n.(*ast.ValueSpec); ok {
				values[spec.Names[0].Name] = spec.Values[0]
			}
		}
	}
	for _, decl := range table.Decls {
		block, ok := decl.(*ast.GenDecl)
		if !ok || block.Tok != token.VAR {
			continue
		}
		var rows []sourceRow
		for _, spec := range block.Specs {
			row := sourceRow{name: spec.(*ast.ValueSpec).Names[0].Name}
			for _, field := range values[row.name].(*ast.CompositeLit).Elts {
				row.fields = append(row.fields, evaluate(t, field, values))
			}
			rows = append(rows, row)
		}
		blocks = append(blocks, rows)
	}
	return blocks
}

// evaluate returns the value of a sum of strings.
func evaluate(t *testing.T, e ast.Expr, values map[string]ast.Expr) string {
	t.Helper()
	switch e := e.(type) {
	case *ast.BasicLit:
		text, err := strconv.Unquote(e.Value)
		check.Must(t, err)
		return text
	case *ast.BinaryExpr:
		return evaluate(t, e.X, values) + evaluate(t, e.Y, values)
	case *ast.Ident:
		if values[e.Name] == nil { // passes or fails
			return e.Name
		}
		return evaluate(t, values[e.Name], values)
	}
	t.Fatalf("the table has an expression of the type %T", e)
	return ""
}

// generatedTable matches a table of the page that comes from a block of table.go.
var generatedTable = regexp.MustCompile(`(?s)<!-- generated -->.*?<!-- end generated -->`)

func tableOf(rows []sourceRow) string {
	text := "| code | severity | message | remedy |\n|---|---|---|---|\n"
	if rows[0].isCheck() {
		text = "| check | result | code | detail |\n|---|---|---|---|\n"
	}
	for _, row := range rows {
		if f := row.fields; row.isCheck() {
			text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", f[0], f[2], f[1], f[3])
		} else {
			text += fmt.Sprintf("| `%s` | %s | %s | %s |\n", f[0], gravityOf(kv.FindingCode(f[0])), f[1], f[2])
		}
	}
	return placeholder.ReplaceAllStringFunc(text, func(name string) string { return "*" + strings.Trim(name, "{}") + "*" })
}

func TestManual(t *testing.T) {
	const page = root + "/docs/reference/findings.md"
	got, err := os.ReadFile(page)
	check.Must(t, err)
	blocks, prose := readTable(t), generatedTable.Split(string(got), -1)
	if len(prose) != len(blocks)+1 {
		t.Fatalf("the page has %d generated tables, and table.go has %d blocks", len(prose)-1, len(blocks))
	}
	want := prose[0]
	for i, rows := range blocks {
		want += "<!-- generated -->\n\n" + tableOf(rows) + "\n<!-- end generated -->" + prose[i+1]
	}
	if *update {
		check.Must(t, os.WriteFile(page, []byte(want), 0o644))
	} else if string(got) != want {
		t.Error("docs/reference/findings.md is stale; run go test ./internal/health -run TestManual -update")
	}
	for code, gravity := range Codes() {
		if !strings.Contains(want, fmt.Sprintf("| `%s` | %s |", code, gravity)) {
			t.Errorf("the code %s has no row", code)
		}
	}
	if strings.Contains(want, "` |  |") {
		t.Error("the code of a row has no gravity")
	}
}

// countArguments returns the number of arguments that the method Of of each row needs.
func countArguments(t *testing.T) map[string]int {
	t.Helper()
	counts := map[string]int{}
	for _, row := range slices.Concat(readTable(t)...) {
		names := placeholder.FindAllString(strings.Join(row.fields, " "), -1)
		if !row.isCheck() {
			names = append(names, "{node}")
		}
		slices.Sort(names)
		counts[row.name] = len(slices.Compact(names))
	}
	return counts
}

// calledRow returns the name of the variable whose method Of or Unless n calls, and the number of values.
func calledRow(n ast.Node, inPackage bool) (name string, args int) {
	call, ok := n.(*ast.CallExpr)
	if !ok {
		return "", 0
	}
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok || method.Sel.Name != "Of" && method.Sel.Name != "Unless" {
		return "", 0
	}
	if row, ok := method.X.(*ast.SelectorExpr); ok && fmt.Sprint(row.X) == "health" {
		name = row.Sel.Name
	} else if row, ok := method.X.(*ast.Ident); ok && inPackage {
		name = row.Name
	}
	if method.Sel.Name == "Unless" {
		return name, len(call.Args) - 1
	}
	return name, len(call.Args)
}

func TestCallersFillEachPlaceholder(t *testing.T) {
	want, calls := countArguments(t), 0
	check.Must(t, filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != root && strings.ContainsAny(d.Name()[:1], "._") {
			return fs.SkipDir
		}
		if err != nil || d.IsDir() || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := os.ReadFile(path)
		if !bytes.Contains(text, []byte("health")) {
			return err
		}
		file := parse(t, path)
		for n := range ast.Preorder(file) {
			name, got := calledRow(n, file.Name.Name == "health")
			if needs, isRow := want[name]; isRow {
				calls++
				if got != needs {
					t.Errorf("%s gives %s %d arguments, want %d", path, name, got, needs)
				}
			}
		}
		return nil
	}))
	if calls == 0 {
		t.Error("no call was found")
	}
}

func TestArgumentsAreTakenLiterally(t *testing.T) {
	f := Row{NoTLS, "{node} has {a} and {b}", "fix {a}"}.Of("n1", "{b}", "$1")
	if got := f.String(); got != "n1 has {b} and $1; fix {b}" {
		t.Error(got)
	}
}
