package yamlfile

import (
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/lib/text"
)

// Place is a position in a file. Line and Column count from 1.
type Place struct{ Line, Column int }

// Start is the place of problems that concern the whole file.
var Start = Place{1, 1}

func placeOfToken(t *token.Token) Place {
	return Place{max(t.Position.Line, 1), max(t.Position.Column, 1)}
}

// PlaceOf returns where a value begins: the first key of a block mapping, or the bracket of a flow mapping or list.
func PlaceOf(n ast.Node) Place {
	switch n := n.(type) {
	case *ast.MappingNode:
		if !n.IsFlowStyle && len(n.Values) > 0 {
			return placeOfToken(n.Values[0].Key.GetToken())
		}
		return placeOfToken(n.Start)
	case *ast.SequenceNode:
		return placeOfToken(n.Start)
	}
	return placeOfToken(n.GetToken())
}

// Pair is a key of a mapping, with its place and its value.
type Pair struct {
	Key   string
	At    Place
	Value ast.Node
}

// Pairs returns a mapping's keys and values in the order written. A duplicate or non-string key is reported as a
// problem and left out. The argument "what" names the mapping in error messages.
func (r *Reader) Pairs(n ast.Node, what string) ([]Pair, bool) {
	mapping, is := n.(*ast.MappingNode)
	if !is {
		r.reportNotMapping(n, what)
		return nil, false
	}

	var pairs []Pair
	seen := firstLines{}
	for _, pair := range mapping.Values {
		at := PlaceOf(pair.Key)
		key, is := pair.Key.(*ast.StringNode)
		if !is {
			r.ReportAt(at, "key %s is %s: put it in quotes", Shorten(pair.Key.GetToken().Value), KindOf(pair.Key))
		} else if r.checkNewKey(seen, key.Value, at) {
			pairs = append(pairs, Pair{key.Value, at, pair.Value})
		}
	}
	return pairs, true
}

func (r *Reader) reportNotMapping(n ast.Node, what string) {
	r.Report(n, "%s must be a mapping (key: value), not %s", what, KindOf(n))
}

// firstLines has the line on which each key of one mapping first appears.
type firstLines map[string]int

// checkNewKey adds a key to those seen, or reports that it is a duplicate.
func (r *Reader) checkNewKey(seen firstLines, key string, at Place) bool {
	if first, twice := seen[key]; twice {
		r.ReportAt(at, "duplicate key %q: it is already defined on line %d", Shorten(key), first)
		return false
	}
	seen[key] = at.Line
	return true
}

// ReportUnknown reports a key that is not among the allowed ones. It returns the key that was probably meant, or "".
func (r *Reader) ReportUnknown(p Pair, allowed []string) string {
	meant, found := text.Nearest(p.Key, allowed)
	if found {
		r.ReportAt(p.At, "unknown key %q: did you mean %q?", Shorten(p.Key), meant)
		return meant
	}
	r.ReportAt(p.At, "unknown key %q: the keys allowed here are %s", Shorten(p.Key), strings.Join(allowed, ", "))
	return ""
}

// KindOf names the kind of a value in messages.
func KindOf(n ast.Node) string {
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

// Shorten cuts text from a file to a length that fits in a message.
func Shorten(s string) string {
	if len(s) > 60 {
		return strings.ToValidUTF8(s[:60], "") + "…"
	}
	return s
}
