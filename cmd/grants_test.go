package cmd

import (
	"go/ast"
	"go/types"
	"slices"
	"testing"
)

// grantMakers lists the files that may fill in a broker.Grant, each with the reason.
var grantMakers = map[string]string{
	"broker/prove.go": "Prove",
	"pam/doctor/health/effects.go": "it predicts refusals by putting a sample through the check of a real login, and " +
		"keeps only the errors",
	"broker/auditor/reader/unverified.go": "it assumes the widest grant that an unverified request could have got, to " +
		"find the hosts that must confirm its end",
}

// Whoever holds a broker.Grant must be able to assume that signatures were checked for it.
func TestShippedCodeBuildsGrantsOnlyInListedFiles(t *testing.T) {
	all, fset := sources(t)
	found := map[string]bool{}
	for _, s := range all {
		if s.test || slices.Contains(testSupport, s.pkg) {
			continue
		}
		name := "broker.Grant"
		if s.pkg == "broker" {
			name = "Grant"
		}
		for node := range ast.Preorder(s.file) {
			if literal, is := node.(*ast.CompositeLit); is && fillsIn(name, literal, literal.Type) {
				found[s.path] = true
				if grantMakers[s.path] == "" {
					t.Errorf("%s builds a broker.Grant: get one from broker.Prove, or use a broker.Scope", fset.Position(node.Pos()))
				}
			}
		}
	}
	for path := range grantMakers {
		if !found[path] {
			t.Errorf("%s builds no broker.Grant: delete it from grantMakers", path)
		}
	}
}

// fillsIn reports whether a literal of the given type sets a field of the named struct, itself or in an element that
// omits its type.
func fillsIn(name string, literal *ast.CompositeLit, of ast.Expr) bool {
	var element ast.Expr
	switch of := of.(type) {
	case nil:
		return false
	case *ast.StarExpr:
		return fillsIn(name, literal, of.X)
	case *ast.ArrayType:
		element = of.Elt
	case *ast.MapType:
		element = of.Value
	default:
		return types.ExprString(of) == name && len(literal.Elts) > 0
	}
	return slices.ContainsFunc(literal.Elts, func(e ast.Expr) bool {
		if pair, is := e.(*ast.KeyValueExpr); is {
			e = pair.Value
		}
		inner, is := e.(*ast.CompositeLit)
		return is && inner.Type == nil && fillsIn(name, inner, element)
	})
}
