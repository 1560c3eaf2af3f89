package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path"
	"regexp"
	"strings"
)

// source is a parsed Go file.
type source struct {
	content string
	files   *token.FileSet
	tree    *ast.File

	functions []*ast.FuncDecl   // those with a body
	outline   []string          // the directives and declarations, without imports and function bodies
	imports   map[string]string // the name that each import declares, by the text of the import
	selected  map[string]bool   // the names that stand before a dot
}

var (
	directive    = regexp.MustCompile(`(?m)^//go:.*`)
	majorVersion = regexp.MustCompile(`/v\d+$`)
)

func parse(file string) (*source, error) {
	content, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	s := &source{
		content: string(content), files: token.NewFileSet(), imports: map[string]string{}, selected: map[string]bool{},
	}
	s.tree, err = parser.ParseFile(s.files, file, content, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	s.outline = append(directive.FindAllString(s.content, -1), s.tree.Name.Name)
	for _, decl := range s.tree.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Body != nil {
			s.functions = append(s.functions, f)
			s.outline = append(s.outline, strings.TrimSuffix(s.text(f), s.text(f.Body)))
		} else if g, ok := decl.(*ast.GenDecl); !ok || g.Tok != token.IMPORT {
			s.outline = append(s.outline, s.text(decl))
		}
	}
	for _, spec := range s.tree.Imports {
		s.imports[s.text(spec)] = importName(spec)
	}
	for node := range ast.Preorder(s.tree) {
		if selector, ok := node.(*ast.SelectorExpr); ok {
			s.selected[s.text(selector.X)] = true
		}
	}
	return s, nil
}

// importName returns the name of an imported package, if the package follows Go's convention.
func importName(spec *ast.ImportSpec) string {
	if spec.Name != nil {
		return spec.Name.Name
	}
	return path.Base(majorVersion.ReplaceAllString(strings.Trim(spec.Path.Value, `"`), ""))
}

func (s *source) at(pos token.Pos) token.Position { return s.files.Position(pos) }

func (s *source) text(node ast.Node) string {
	return s.content[s.at(node.Pos()).Offset:s.at(node.End()).Offset]
}
