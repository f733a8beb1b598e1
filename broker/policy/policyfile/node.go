package policyfile

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/statement"
	"pim-ssh/broker/text"
)

// field is a key that a mapping may have, with the function that reads its value.
type field struct {
	name     string
	required bool
	read     func(value ast.Node)
}

// keyValue is a key of a mapping in the file, with its value.
type keyValue struct {
	key   string
	at    place
	value ast.Node
}

// whereFrom says for a missing key where its value comes from.
var whereFrom = map[string]string{"brokers": ": append what pim-brokerd init prints on each broker"}

// object reads a mapping with a closed set of keys. It reports unknown keys, repeated keys, missing required keys, and
// keys in later, which are not enforced yet.
func (r *reader) object(n ast.Node, what string, later []string, fields ...field) {
	keyValues, ok := r.keyValues(n, what)
	if !ok {
		return
	}
	var names, given []string
	for _, f := range fields {
		names = append(names, f.name)
	}
	for _, e := range keyValues {
		given = append(given, e.key)
		known := slices.Index(names, e.key)
		switch {
		case known >= 0:
			fields[known].read(e.value)
		case slices.Contains(later, e.key):
			r.report(e.at, "%s is not supported by this release: remove it", e.key)
		default:
			given = append(given, r.unknown(e, names))
		}
	}
	for _, f := range fields {
		if f.required && !slices.Contains(given, f.name) {
			r.report(placeOf(n), "missing key %q in %s%s", f.name, what, whereFrom[f.name])
		}
	}
}

// unknown reports an unknown key. It returns the key that was probably meant, which is then not reported as missing.
func (r *reader) unknown(e keyValue, names []string) string {
	name, found := text.Nearest(e.key, names)
	if found {
		r.report(e.at, "unknown key %q: did you mean %q?", shorten(e.key), name)
		return name
	}
	r.report(e.at, "unknown key %q: the keys allowed here are %s", shorten(e.key), strings.Join(names, ", "))
	return ""
}

// keyValues returns a mapping's keys in the order written, each once.
func (r *reader) keyValues(n ast.Node, what string) ([]keyValue, bool) {
	mapping, is := n.(*ast.MappingNode)
	if !is {
		r.report(placeOf(n), "%s must be a mapping (key: value), not %s", what, kindOf(n))
		return nil, false
	}
	var list []keyValue
	firsts := map[string]int{}
	for _, pair := range mapping.Values {
		at := position(pair.Key.GetToken())
		key, is := pair.Key.(*ast.StringNode)
		if !is {
			r.report(at, "key %s is %s: put it in quotes", shorten(pair.Key.GetToken().Value), kindOf(pair.Key))
			continue
		}
		if first, twice := firsts[key.Value]; twice {
			r.report(at, "duplicate key %q: it is already defined on line %d", shorten(key.Value), first)
			continue
		}
		firsts[key.Value] = at.line
		list = append(list, keyValue{key: key.Value, at: at, value: pair.Value})
	}
	return list, true
}

// eachKey reads a mapping whose keys are free names.
func (r *reader) eachKey(n ast.Node, what string, read func(e keyValue)) {
	keyValues, _ := r.keyValues(n, what)
	for _, e := range keyValues {
		read(e)
	}
}

// text reads a scalar that is text.
func (r *reader) text(n ast.Node, what string) (string, bool) {
	scalar, is := n.(*ast.StringNode)
	if !is {
		r.report(placeOf(n), "%s must be text, not %s: put it in quotes", what, kindOf(n))
		return "", false
	}
	return scalar.Value, true
}

// textList reads a list of text without repetitions, and returns it sorted.
func textList[T ~string](r *reader, n ast.Node, what string, parse func(string) (T, error)) []T {
	sequence, is := n.(*ast.SequenceNode)
	if !is {
		r.report(placeOf(n), "%s must be a list such as [a, b], not %s", what, kindOf(n))
		return nil
	}
	list, held := []T{}, map[T]bool{}
	for _, item := range sequence.Values {
		written, is := r.text(item, "each of "+what)
		if !is {
			continue
		}
		member, err := parse(written)
		switch {
		case err != nil:
			r.report(placeOf(item), "%v", err)
		case held[member]:
			r.report(placeOf(item), "%q is listed twice in %s", shorten(string(member)), what)
		default:
			list, held[member] = append(list, member), true
		}
	}
	slices.Sort(list)
	return list
}

// parseInto reads text with a parser and stores the result.
func parseInto[T any](r *reader, n ast.Node, what string, into *T, parse func(string) (T, error)) {
	written, is := r.text(n, what)
	if !is {
		return
	}
	value, err := parse(written)
	if err != nil {
		r.report(placeOf(n), "%v", err)
		return
	}
	*into = value
}

var numberGrammar = regexp.MustCompile(`^(0|[1-9][0-9]{0,3})$`)

// number reads a whole number below 10000 in plain decimal digits.
func (r *reader) number(n ast.Node, what string) int {
	written := ""
	if scalar, is := n.(*ast.IntegerNode); is {
		written = scalar.GetToken().Value
	}
	if !numberGrammar.MatchString(written) {
		r.report(placeOf(n), "%s must be a whole number such as 2", what)
		return 0
	}
	value, err := strconv.Atoi(written)
	if err != nil {
		r.report(placeOf(n), "%s: %v", what, err)
	}
	return value
}

// duration reads "90s", "15m", "4h" or "90d".
func (r *reader) duration(n ast.Node, what string) statement.Seconds {
	written := ""
	if scalar, is := n.(*ast.StringNode); is {
		written = scalar.Value
	}
	length, fits := text.ParseDurationInOneUnit(written)
	if !fits {
		r.report(placeOf(n), "%s must be a number with a unit, such as 90s, 15m, 4h or 7d", what)
	}
	return length
}

// kindOf names the kind of a value in messages.
func kindOf(n ast.Node) string {
	switch n.(type) {
	case nil, *ast.NullNode:
		return "nothing"
	case *ast.MappingNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	case *ast.StringNode:
		return "text"
	case *ast.LiteralNode:
		return "block text"
	case *ast.BoolNode:
		return "true or false"
	case *ast.IntegerNode, *ast.FloatNode, *ast.InfinityNode, *ast.NanNode:
		return "a number"
	}
	return "something else"
}

func position(t *token.Token) place { return place{t.Position.Line, t.Position.Column} }

// placeOf returns where a value begins: the first key of a block mapping, the bracket of a flow mapping or list.
func placeOf(n ast.Node) place {
	switch n := n.(type) {
	case *ast.MappingNode:
		if !n.IsFlowStyle && len(n.Values) > 0 {
			return position(n.Values[0].Key.GetToken())
		}
		return position(n.Start)
	case *ast.SequenceNode:
		return position(n.Start)
	}
	return position(n.GetToken())
}

func shorten(s string) string {
	if len(s) > 60 {
		return s[:60] + "…"
	}
	return s
}
