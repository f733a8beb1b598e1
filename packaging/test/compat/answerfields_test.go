//go:build root && slow

package compat

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"pim-ssh/broker/rules/event"
)

// Release 0.4.0 is the last that refuses an answer with an unknown field. Brokers leave such a field out by its tag.
// This compares structs of the same name; TestWhatWasReleasedOpens has the released client read real answers.
func TestNewFieldsOfAnswersAreHiddenFromStrictReleases(t *testing.T) {
	t.Parallel()
	lastStrict := releases[3]
	released := answerTypes(t, lastStrict.source(t))
	for name, fields := range answerTypes(t, top) {
		for field, tag := range fields {
			since, _ := strconv.Atoi(tag.Get("since"))
			isNew := released[name] != nil && released[name][field] == ""
			switch {
			case isNew && name == "broker/api.Problem":
				t.Errorf("%s of %s is new, and brokers leave nothing out of errors", field, name)
			case isNew && since <= lastStrict.rules:
				t.Errorf(`%s of %s is new: give it the tag since:"%d"`, field, name, lastStrict.rules+1)
			case since > event.Rules:
				t.Errorf("%s of %s needs rules %d: raise event.Rules", field, name, since)
			case isNew && !strings.Contains(tag.Get("json"), ",omitzero"):
				t.Errorf("%s of %s cannot be left out: add omitzero", field, name)
			}
		}
	}
}

// answerTypes returns the exported structs of the packages that define answers, with each field's tag by its JSON name.
func answerTypes(t *testing.T, source string) map[string]map[string]reflect.StructTag {
	t.Helper()
	types := map[string]map[string]reflect.StructTag{}
	for _, dir := range []string{"broker", "broker/api", "broker/protocol/watch", "broker/rules/alert", "broker/protocol/hoststate"} {
		paths, err := filepath.Glob(filepath.Join(source, dir, "*.go"))
		if err != nil || len(paths) == 0 {
			t.Fatalf("no Go files in %s: %v", dir, err)
		}
		for _, path := range paths {
			file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
			must(t, err)
			for node := range ast.Preorder(file) {
				spec, isType := node.(*ast.TypeSpec)
				if !isType || !spec.Name.IsExported() {
					continue
				}
				if s, isStruct := spec.Type.(*ast.StructType); isStruct {
					types[dir+"."+spec.Name.Name] = jsonFields(s)
				}
			}
		}
	}
	return types
}
