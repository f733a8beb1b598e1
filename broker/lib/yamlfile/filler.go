package yamlfile

import (
	"encoding"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"pim-ssh/broker/lib/lists"
)

// filler copies a YAML tree into a Go value, and reports each mismatch in the user's terms. The library's own decoder
// would give stored files another meaning: it drops empty list items, and refuses a number in quotes.
type filler struct {
	*Reader
	keys []string // the valid keys at all nesting levels
}

// fill sets v to the value n. An empty value leaves v unchanged. The argument "what" names the value in error messages.
func (f filler) fill(v reflect.Value, n *Node, what string) {
	if n.Kind == Null || f.Full() {
		return
	}

	parser, isParsed := v.Addr().Interface().(encoding.TextUnmarshaler)
	switch kind := v.Kind(); {
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		f.fill(v.Elem(), n, what)
	case kind == reflect.Interface && n.Kind == Mapping:
		mapping := map[string]any{}
		f.fillMap(reflect.ValueOf(mapping), n, what)
		v.Set(reflect.ValueOf(mapping))
	case kind == reflect.Interface: // no caller needs the items of a list
		v.Set(reflect.ValueOf(n.Text))
	case kind == reflect.Struct && !isParsed:
		f.fillStruct(v, n, what)
	case kind == reflect.Map:
		v.Set(reflect.MakeMap(v.Type()))
		f.fillMap(v, n, what)
	case kind == reflect.Slice && n.Kind == List:
		v.Set(reflect.MakeSlice(v.Type(), len(n.Items), len(n.Items)))
		for i, item := range n.Items {
			f.fill(v.Index(i), item, "each of "+what)
		}
	case kind == reflect.Slice:
		f.Report(n, "%s must be a list such as [a, b], not %s", what, n.Kind)
	case n.Is(List, Mapping):
		f.Report(n, "%s must be a single value, not %s", what, n.Kind)
	case isParsed:
		if err := parser.UnmarshalText([]byte(n.Text)); err != nil {
			f.Report(n, "%s: %v", what, err)
		}
	case kind == reflect.Bool:
		if n.Kind != Bool || n.decode(v.Addr().Interface()) != nil { // "!!bool yes" is a Bool, but "yes" is not
			f.Report(n, "%s must be true or false", what)
		}
	case v.CanInt():
		number, err := strconv.ParseFloat(canonical(n), 64)
		if err != nil || !(math.Abs(number) < math.MaxInt64) {
			f.Report(n, "%s must be a whole number such as 2", what)
		}
		v.SetInt(int64(number))
	default:
		v.SetString(canonical(n))
	}
}

// decode converts a scalar as if it had no quotes and no tag.
func (n *Node) decode(into any) error {
	return (&yaml.Node{Kind: yaml.ScalarNode, Value: n.Text}).Decode(into)
}

// canonical returns the text of a scalar, with 0x10 as 16 and True as true.
func canonical(n *Node) string {
	var value any
	if n.Is(Bool, Number) && n.decode(&value) == nil {
		return fmt.Sprint(value)
	}
	return n.Text
}

func (f filler) fillMap(v reflect.Value, n *Node, what string) {
	for _, pair := range f.merged(n, what) {
		value := reflect.New(v.Type().Elem()).Elem()
		f.fill(value, pair.Value, pair.Key.Text)
		v.SetMapIndex(reflect.ValueOf(canonical(pair.Key)), value)
	}
}

func (f filler) fillStruct(v reflect.Value, n *Node, what string) {
	fields := fieldsOf(v)
	seen := firstLines{}
	for _, pair := range f.merged(n, what) {
		key := pair.Key.Text
		switch field, known := fields[key]; {
		case f.Full(), !f.checkNewKey(seen, pair.Key):
		case known:
			f.fill(field, pair.Value, key)
		case slices.Contains(f.keys, key):
			f.Report(pair, "key %q is not allowed here: check its indentation; the keys allowed here are %s", key,
				strings.Join(lists.SortedKeys(fields), ", "))
		default:
			f.ReportUnknown(Pair{Key: key, At: pair.Place}, lists.SortedKeys(fields))
		}
	}
}

// merged returns the pairs of a mapping, with each merge key replaced by the pairs of its mapping or list of mappings.
func (f filler) merged(n *Node, what string) (pairs []*Node) {
	if !f.checkMapping(n, what) {
		return nil
	}
	for _, pair := range n.Items {
		switch {
		case pair.Key.Text != "<<" || pair.Key.Quoted:
			pairs = append(pairs, pair)
		case pair.Value.Kind == List:
			for _, item := range pair.Value.Items {
				pairs = append(pairs, f.merged(item, "the value of <<")...)
			}
		default:
			pairs = append(pairs, f.merged(pair.Value, "the value of <<")...)
		}
	}
	return pairs
}

// fieldsOf returns the field for each key of a struct, including the keys of its inline fields.
func fieldsOf(v reflect.Value) map[string]reflect.Value {
	fields := map[string]reflect.Value{}
	for field, value := range v.Fields() {
		switch name, options, _ := strings.Cut(field.Tag.Get("yaml"), ","); {
		case options == "inline":
			maps.Copy(fields, fieldsOf(value))
		case name != "" && name != "-":
			fields[name] = value
		}
	}
	return fields
}
