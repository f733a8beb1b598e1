package cmd

import (
	"bytes"
	"go/ast"
	"go/token"
	"os"
	"testing"
	"unicode/utf8"
)

// Limits of size.
const (
	lineColumns   = 120 // a tab counts as four
	functionLines = 70
	fileLines     = 500
)

// TestGoLinesEndAt120Columns leaves raw strings as they are: they cannot be broken.
func TestGoLinesEndAt120Columns(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		data, err := os.ReadFile("../" + s.path)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(s.file, func(n ast.Node) bool {
			if text, ok := n.(*ast.BasicLit); ok && text.Kind == token.STRING && text.Value[0] == '`' {
				from := fset.Position(text.Pos()).Offset
				for i := from; i < from+len(text.Value); i++ {
					if data[i] != '\n' {
						data[i] = 0
					}
				}
			}
			return true
		})
		for i, line := range bytes.Split(data, []byte("\n")) {
			line = bytes.ReplaceAll(line, []byte{0}, nil)
			if columns := utf8.RuneCount(line) + 3*bytes.Count(line, []byte("\t")); columns > lineColumns {
				t.Errorf("%s:%d ends at column %d: break it before column %d", s.path, i+1, columns, lineColumns)
			}
		}
	}
}

// TestFilesAndFunctionsStaySmall: files with their tests, functions outside tests.
func TestFilesAndFunctionsStaySmall(t *testing.T) {
	all, fset := sources(t)
	for _, s := range all {
		if n := fset.Position(s.file.End()).Line; n > fileLines {
			t.Errorf("%s: %d lines, at most %d", s.path, n, fileLines)
		}
		if s.test {
			continue
		}
		for _, d := range s.file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok && f.Body != nil {
				checkFunction(t, fset, s, f)
			}
		}
	}
}

func checkFunction(t *testing.T, fset *token.FileSet, s source, f *ast.FuncDecl) {
	limit := functionLines
	if f.Name.Name == "main" {
		limit = 15
	}
	lines := fset.Position(f.End()).Line - fset.Position(f.Pos()).Line + 1
	if lines > limit {
		t.Errorf("%s: %s has %d lines, at most %d", fset.Position(f.Pos()), f.Name.Name, lines, limit)
	}
	if d := depth(f.Body, 0); d > 3 {
		t.Errorf("%s: %s nests %d deep, at most 3", fset.Position(f.Pos()), f.Name.Name, d)
	}
}

// depth counts nested control flow; a function literal starts afresh and an else-if is its if's sibling.
func depth(n ast.Node, at int) int {
	deepest := at
	ast.Inspect(n, func(m ast.Node) bool {
		if m == nil || m == n {
			return true
		}
		switch m := m.(type) {
		case *ast.FuncLit:
			deepest = max(deepest, depth(m.Body, 0))
			return false
		case *ast.IfStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			if m.Else != nil {
				next := at + 1
				if _, elseIf := m.Else.(*ast.IfStmt); elseIf {
					next = at
				}
				deepest = max(deepest, depth(wrap(m.Else), next))
			}
			return false
		case *ast.ForStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			return false
		case *ast.RangeStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			return false
		case *ast.SwitchStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			return false
		case *ast.TypeSwitchStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			return false
		case *ast.SelectStmt:
			deepest = max(deepest, depth(m.Body, at+1))
			return false
		}
		return true
	})
	return deepest
}

// wrap puts a statement in a block, so that Inspect's root is never the statement we still want to count.
func wrap(s ast.Stmt) ast.Node {
	if b, ok := s.(*ast.BlockStmt); ok {
		return b
	}
	return &ast.BlockStmt{List: []ast.Stmt{s}}
}
