package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/token"
	"path/filepath"
	"slices"
	"strings"
)

// switchVariable is the environment variable that names the active mutant of a shared binary.
const switchVariable = "TEST_MUTANT"

// switchSource is the format of the file that the overlay adds to a package with guards.
const switchSource = "package %s\nimport \"os\"\nvar activeMutant = os.Getenv(%q)\n"

// insertion is code that the shared overlay adds to a file.
type insertion struct {
	at     token.Position
	code   string
	origin string // the position that the compiler and stack traces show for the code
}

// marker is a part of the origin of all insertions of m.
func (m *mutant) marker() string { return "mutant=" + m.name + "/" }

// guardsOf returns the insertions that add m to the shared binaries, or the reason why guards can't express m.
func guardsOf(m *mutant) ([]insertion, error) {
	var all []insertion
	for file, patched := range m.patched {
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil, fmt.Errorf("it changes %s", file)
		}
		before, err := parse(file)
		if err != nil {
			return nil, err
		}
		after, err := parse(patched)
		if err != nil {
			return nil, err
		}
		if !slices.Equal(before.outline, after.outline) {
			return nil, fmt.Errorf("it changes a declaration of %s", file)
		}
		insert := func(at token.Pos, code string, line int) {
			origin := fmt.Sprintf("%s%s:%d", m.marker(), filepath.Base(file), line)
			all = append(all, insertion{before.at(at), code, origin})
		}
		imports, err := addedImports(before, after)
		if err != nil {
			return nil, err
		}
		for _, spec := range imports {
			insert(before.tree.Name.End(), "; import "+spec, 1)
		}
		for i, f := range after.functions {
			body := before.functions[i].Body
			if before.text(body) == after.text(f.Body) {
				continue
			}
			if recovers(after, f) {
				return nil, fmt.Errorf("%s calls recover, which has no effect in a guard", f.Name)
			}
			insert(body.Lbrace+1, guard(m.name, after, f), after.at(f.Body.Lbrace).Line)
		}
	}
	return all, nil
}

// addedImports returns the imports that only after has. It fails if the patched file may compile only beside the
// original code, because the patch removes a used import or leaves an unused one.
func addedImports(before, after *source) ([]string, error) {
	for spec, name := range before.imports {
		if _, kept := after.imports[spec]; before.selected[name] && kept != after.selected[name] {
			return nil, fmt.Errorf("its imports don't match its use of %s", name)
		}
	}
	var added []string
	for spec, name := range after.imports {
		if _, old := before.imports[spec]; old {
			continue
		}
		if !after.selected[name] {
			return nil, fmt.Errorf("it imports %s without using that name", name)
		}
		added = append(added, spec)
	}
	return added, nil
}

// recovers reports whether f calls recover outside of function literals.
func recovers(s *source, f *ast.FuncDecl) bool {
	found := false
	ast.Inspect(f.Body, func(node ast.Node) bool {
		if call, ok := node.(*ast.CallExpr); ok && s.text(call.Fun) == "recover" {
			found = true
		}
		_, literal := node.(*ast.FuncLit)
		return !literal
	})
	return found
}

// guard returns a statement that runs the body of f and returns, if the mutant is active. The body becomes a function
// literal with the same parameters and results. In a plain block, := would shadow those, and labels would collide.
func guard(name string, s *source, f *ast.FuncDecl) string {
	var params, args []string
	for _, field := range f.Type.Params.List {
		for _, id := range field.Names {
			if id.Name == "_" {
				continue
			}
			params = append(params, id.Name+" "+s.text(field.Type))
			args = append(args, id.Name)
			if _, variadic := field.Type.(*ast.Ellipsis); variadic {
				args[len(args)-1] += "..."
			}
		}
	}
	signature := "func(" + strings.Join(params, ", ") + ")"
	call := s.text(f.Body) + "(" + strings.Join(args, ", ") + ")"
	if f.Type.Results.NumFields() == 0 {
		return fmt.Sprintf("if activeMutant == %q { %s %s; return };", name, signature, call)
	}
	return fmt.Sprintf("if activeMutant == %q { return %s %s %s };", name, signature, s.text(f.Type.Results), call)
}

// withInsertions returns the content of a file with the insertions. The original code keeps its line numbers.
func withInsertions(content string, insertions []insertion) string {
	// Inserting from the end keeps the offsets valid. Several mutants may add the same import.
	order := func(a, b insertion) int { return cmp.Or(b.at.Offset-a.at.Offset, cmp.Compare(a.code, b.code)) }
	slices.SortStableFunc(insertions, order)
	for _, in := range slices.CompactFunc(insertions, func(a, b insertion) bool { return order(a, b) == 0 }) {
		code := fmt.Sprintf("/*line %s*/%s/*line %s:%d*/", in.origin, in.code, in.at.Filename, in.at.Line)
		content = content[:in.at.Offset] + code + content[in.at.Offset:]
	}
	return content
}
