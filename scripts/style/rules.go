package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"strings"
	"unicode/utf8"
)

const (
	maxColumns     = 120
	maxExpressions = 2
)

// finding is a line that breaks rules.
type finding struct {
	line
	number   int
	problems []string
}

// inspect returns the findings of a file, in the order of its lines.
func inspect(file, source string) ([]finding, error) {
	s := syntax{files: token.NewFileSet(), problems: map[int][]string{}, literal: map[int]bool{}}
	if strings.HasSuffix(file, ".go") {
		tree, err := parser.ParseFile(s.files, file, source, parser.ParseComments|parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		if ast.IsGenerated(tree) {
			return nil, nil
		}
		for node := range ast.Preorder(tree) {
			s.visit(node)
		}
	}
	var findings []finding
	for i, text := range strings.Split(source, "\n") {
		number := i + 1
		problems := s.problems[number]
		if n := utf8.RuneCountInString(strings.TrimSuffix(text, "\r")); n > maxColumns && !s.literal[number] {
			problems = append(problems, fmt.Sprintf("%d columns; the limit is %d", n, maxColumns))
		}
		if len(problems) > 0 {
			findings = append(findings, finding{newLine(file, text), number, problems})
		}
	}
	return findings, nil
}

// syntax holds what the syntax of a Go file says about its lines.
type syntax struct {
	files    *token.FileSet
	problems map[int][]string
	literal  map[int]bool // the line continues a raw string, so a line break would change the program
}

func (s syntax) visit(node ast.Node) {
	switch n := node.(type) {
	case *ast.IfStmt:
		if a, ok := n.Init.(*ast.AssignStmt); n.Init != nil && (!ok || a.Tok != token.DEFINE) {
			s.report(n, "the if begins with a side effect; move that statement to its own line")
		}
	case *ast.AssignStmt:
		s.assignment(n, n.Rhs)
	case *ast.ValueSpec:
		s.assignment(n, n.Values)
	case *ast.BasicLit:
		for i := range strings.Count(n.Value, "\n") {
			s.literal[s.lineOf(n)+1+i] = true
		}
	}
}

func (s syntax) assignment(node ast.Node, values []ast.Expr) {
	if len(values) > maxExpressions {
		s.report(node, fmt.Sprintf("an assignment of %d expressions; the limit is %d", len(values), maxExpressions))
	}
}

func (s syntax) report(node ast.Node, problem string) {
	number := s.lineOf(node)
	s.problems[number] = append(s.problems[number], problem)
}

func (s syntax) lineOf(node ast.Node) int { return s.files.PositionFor(node.Pos(), false).Line }
