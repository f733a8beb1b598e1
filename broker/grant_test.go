package broker_test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// Programs may pass a Grant on, store it, and make one up without a stem and keys to ask "would this role work here?".
// Without a stem it names no unit, principal or sudoers file, and without keys no certificate fits it.
func TestOnlyProveFunctionConstructsGrants(t *testing.T) {
	var makers, exported []string
	set := token.NewFileSet()
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", ".cache", "build", "testdata", "brokertest"}, entry.Name()):
			return filepath.SkipDir
		case filepath.Ext(path) != ".go" || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		file, err := parser.ParseFile(set, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		grant := "broker.Grant"
		if file.Name.Name == "broker" {
			grant = "Grant"
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.CompositeLit:
				if n.Type != nil && types.ExprString(n.Type) == grant && slices.ContainsFunc(n.Elts, setsStemOrKeys) {
					makers = append(makers, filepath.ToSlash(path))
				}
			case *ast.FuncDecl:
				if grant == "Grant" && n.Name.IsExported() && n.Type.Results != nil && slices.ContainsFunc(
					n.Type.Results.List, func(f *ast.Field) bool { return strings.TrimLeft(types.ExprString(f.Type), "[]*") == grant }) {
					exported = append(exported, n.Name.Name)
				}
			}
			return true
		})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if want := []string{"../broker/prove.go"}; !slices.Equal(makers, want) {
		t.Errorf("grants are made in %v, want only once, in %v", makers, want)
	}
	slices.Sort(exported)
	if want := []string{"On", "Prove"}; !slices.Equal(exported, want) {
		t.Errorf("%v return a grant, want only Prove, and On, which shortens one", exported)
	}
}

func setsStemOrKeys(element ast.Expr) bool {
	field, keyed := element.(*ast.KeyValueExpr)
	return !keyed || types.ExprString(field.Key) == "Stem" || types.ExprString(field.Key) == "Keys"
}
