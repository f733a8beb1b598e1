package agent

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"strings"
	"testing"
)

// An auditor who has read allow.go must have seen every way to an "allow".
func TestOnlyOneSourceFileCanDecideToAllowAccess(t *testing.T) {
	fset := token.NewFileSet()
	parse := func(name string, source any) *ast.File {
		file, err := parser.ParseFile(fset, name, source, 0)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	reserved := map[string]bool{"allow": true, "Allow": true, "DecodeAnswer": true, "ReadAnswer": true}
	for _, decl := range parse("allow.go", nil).Decls {
		switch decl := decl.(type) {
		case *ast.FuncDecl:
			reserved[decl.Name.Name] = decl.Name.Name != "answer"
		case *ast.GenDecl:
			if decl.Tok != token.IMPORT {
				t.Errorf("%s: allow.go may declare only functions", fset.Position(decl.Pos()))
			}
		}
	}

	for _, code := range []string{
		"_ = verdict{allow: ok}", "v.allow = true", "_ = wire.Answer{Allow: true}", "set(&answer.Allow)",
		"_ = wire.Answer{true, 0}", "_ = []verdict{{true, 0}}", "a.moveIntoUnit(nil, s, p)",
	} {
		if len(waysToAllow(parse("", "package p; func f() {"+code+"}"), reserved)) == 0 {
			t.Errorf("this test would not notice %s", code)
		}
	}

	names, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if name == "allow.go" || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, e := range waysToAllow(parse(name, nil), reserved) {
			t.Errorf("%s: %s belongs in allow.go", fset.Position(e.Pos()), types.ExprString(e))
		}
	}
}

// waysToAllow returns the expressions in a file that could allow access: uses of the reserved names, and literals of a
// verdict or an Answer without field names.
func waysToAllow(file *ast.File, reserved map[string]bool) (found []ast.Expr) {
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.StructType:
			return false // declaring a field does not allow anything
		case *ast.Ident:
			if reserved[n.Name] {
				found = append(found, n)
			}
		case *ast.CompositeLit:
			if n.Type == nil || len(n.Elts) == 0 {
				break
			}
			name := types.ExprString(n.Type)
			_, hasKeys := n.Elts[0].(*ast.KeyValueExpr)
			if !hasKeys && (strings.HasSuffix(name, "verdict") || strings.HasSuffix(name, ".Answer")) {
				found = append(found, n)
			}
		}
		return true
	})
	return found
}
