package yamlfile

import (
	"encoding"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/lib/lists"
)

// shapes compares a YAML tree with the Go type that it should decode into, and reports each mismatch.
type shapes struct {
	tree
	keys []string // the valid keys at all nesting levels
}

// check reports each place where the YAML value n does not fit the Go type t. The argument "what" names the value in
// error messages.
func (s shapes) check(n ast.Node, t reflect.Type, what string) {
	n = s.resolve(n)
	if n == nil || n.Type() == ast.NullType || s.Full() {
		return
	}
	for t.Kind() == reflect.Pointer {
		t = t.Elem()
	}

	list, isList := n.(*ast.SequenceNode)
	parser, isParsed := reflect.New(t).Interface().(encoding.TextUnmarshaler)
	switch {
	case t.Kind() == reflect.Struct && !isParsed:
		s.checkMapping(n, fieldsOf(t), what)
	case t.Kind() == reflect.Slice && isList:
		for _, item := range list.Values {
			s.check(item, t.Elem(), "each of "+what)
		}
	case t.Kind() == reflect.Slice:
		s.Report(n, "%s must be a list such as [a, b], not %s", what, KindOf(n))
	case isList || n.Type() == ast.MappingType:
		s.Report(n, "%s must be a single value, not %s", what, KindOf(n))
	case isParsed:
		if err := parser.UnmarshalText([]byte(n.GetToken().Value)); err != nil {
			s.Report(n, "%s: %v", what, err)
		}
	case t.Kind() == reflect.Int && n.Type() != ast.IntegerType:
		if _, err := strconv.Atoi(n.GetToken().Value); err != nil {
			s.Report(n, "%s must be a whole number such as 2", what)
		}
	}
}

func (s shapes) checkMapping(n ast.Node, fields map[string]reflect.Type, what string) {
	mapping, is := n.(*ast.MappingNode)
	if !is {
		s.reportNotMapping(n, what)
		return
	}

	for _, pair := range mapping.Values {
		key := Pair{Key: s.resolve(pair.Key).GetToken().Value, At: PlaceOf(pair.Key)}
		switch field, known := fields[key.Key]; {
		case pair.Key.IsMergeKey():
			s.checkMerged(s.resolve(pair.Value), fields)
		case known:
			s.check(pair.Value, field, key.Key)
		case slices.Contains(s.keys, key.Key):
			s.ReportAt(key.At, "key %q is not allowed here: check its indentation; the keys allowed here are %s", key.Key,
				strings.Join(lists.SortedKeys(fields), ", "))
		default:
			s.ReportUnknown(key, lists.SortedKeys(fields))
		}
	}
}

// checkMerged checks the value of a merge key, which is a mapping or a list of mappings.
func (s shapes) checkMerged(n ast.Node, fields map[string]reflect.Type) {
	merged := []ast.Node{n}
	if list, is := n.(*ast.SequenceNode); is {
		merged = list.Values
	}
	for _, one := range merged {
		one = s.resolve(one)
		if one != nil {
			s.checkMapping(one, fields, "the value of <<")
		}
	}
}

// fieldsOf returns the type of each key of a struct, including the keys of its inline fields.
func fieldsOf(t reflect.Type) map[string]reflect.Type {
	fields := map[string]reflect.Type{}
	for i := range t.NumField() {
		field := t.Field(i)
		switch name, options, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case options == "inline":
			maps.Copy(fields, fieldsOf(field.Type))
		case name != "" && name != "-":
			fields[name] = field.Type
		}
	}
	return fields
}
