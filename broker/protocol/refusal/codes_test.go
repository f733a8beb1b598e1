package refusal

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

var update = flag.Bool("update", false, "add new codes to testdata/codes")

// Codes and their arguments stand in records. testdata/codes has every one that ever existed; -update adds new ones.
func TestErrorCodesAndTheirArgumentsNeverChange(t *testing.T) {
	const path = "testdata/codes"
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	frozen := map[Code]string{}
	for line := range strings.Lines(string(data)) {
		code, names, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		frozen[Code(code)] = strings.TrimSpace(names)
	}
	for code, names := range frozen {
		if now, there := codes[code]; !there || now.args != names {
			t.Errorf("%s takes %q, and is in records with %q", code, now.args, names)
		}
	}
	var lines strings.Builder
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		fmt.Fprintln(&lines, strings.TrimSpace(string(code)+": "+codes[code].args))
		if _, known := frozen[code]; !known && !*update {
			t.Errorf("%s is new: go test ./broker/protocol/refusal -run TestErrorCodesAndTheirArgumentsNeverChange -update", code)
		}
	}
	if *update && !t.Failed() {
		if err := os.WriteFile(path, []byte(lines.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestErrorTemplatesUseOnlyArgumentsOfTheirCode(t *testing.T) {
	place := regexp.MustCompile(`\{(\w*)(:quoted)?\}`)
	for code, entry := range codes {
		for _, found := range place.FindAllStringSubmatch(entry.text+entry.hint, -1) {
			if !slices.Contains(strings.Fields(entry.args), found[1]) {
				t.Errorf("%s has no argument %s", code, found[0])
			}
		}
	}
}

func TestUnknownErrorCodeIsShownWithItsArguments(t *testing.T) {
	later := Reason{Code: "moon-wrong", Args: []string{"full", "new"}, Cause: &Reason{Code: "code-wrong"}}
	if got := later.String(); got != "moon-wrong full new: the TOTP code is wrong" {
		t.Error(got)
	}
}

// Refuse takes a code with its arguments, wherever it is called. The rules never refuse by
// free text, because it could end up in the record.
func TestAccessRulesRefuseWithErrorCodesNeverFreeText(t *testing.T) {
	rules := []string{"broker", "broker/protocol/mfa", "broker/protocol/idtoken/claims", "broker/protocol/poolenrol", "broker/rules/fsm"}
	set := token.NewFileSet()
	calls := 0
	err := filepath.WalkDir("../../..", func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") ||
			path == "../../../broker/errors.go" { // it only passes its arguments on
			return err
		}
		folder := filepath.ToSlash(filepath.Dir(path))
		calls += checkRefusals(t, set, path, slices.Contains(rules, strings.TrimPrefix(folder, "../../../")))
		return nil
	})
	if err != nil || calls < 100 {
		t.Errorf("only %d refusals found: %v", calls, err)
	}
}

// checkRefusals checks the calls of Refuse in a file and returns how many there are.
func checkRefusals(t *testing.T, set *token.FileSet, path string, onlyCodes bool) int {
	t.Helper()
	file, err := parser.ParseFile(set, path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	calls := 0
	ast.Inspect(file, func(n ast.Node) bool {
		call, is := n.(*ast.CallExpr)
		if !is {
			return true
		}
		switch called := types.ExprString(call.Fun); {
		case onlyCodes && (called == "Refusef" || called == "broker.Refusef" || called == "refusal.Refusef"):
			t.Errorf("%s: a free text", set.Position(call.Pos()))
		case onlyCodes && called == "Refuse", called == "broker.Refuse", called == "refusal.Refuse":
			calls++
			checkArguments(t, set, call)
		}
		return true
	})
	return calls
}

// checkArguments checks that a call of Refuse has as many arguments as its code takes, and perhaps a cause.
func checkArguments(t *testing.T, set *token.FileSet, call *ast.CallExpr) {
	t.Helper()
	literal, is := call.Args[1].(*ast.BasicLit)
	if !is {
		return // the code is a parameter, so its literal is in the caller
	}
	code, err := strconv.Unquote(literal.Value)
	if err != nil {
		t.Fatal(err)
	}
	entry, known := codes[Code(code)]
	names := entry.args
	if given := len(call.Args) - 2; !known || (given != len(strings.Fields(names)) &&
		given != len(strings.Fields(names))+1) {
		t.Errorf("%s: %s takes %q, and is given %d", set.Position(call.Pos()), code, names, given)
	}
}
