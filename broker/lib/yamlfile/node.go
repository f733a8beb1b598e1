package yamlfile

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
)

// Node is a value in a file, or a key together with its value.
type Node struct {
	Kind       Kind
	Place              // where it begins
	Start, End int     // it is written as Reader.Source[Start:End]; an empty value is at the end of its colon or dash
	Text       string  // a scalar without its quotes and escapes
	Items      []*Node // the items of a list, or the pairs of a mapping
	Key, Value *Node   // the parts of a pair
	Quoted     bool
	InBrackets bool // a list or mapping that is written as [a, b] or {a: b}
}

// Kind is the type of a Node. Its value names it in messages.
type Kind string

// These are all kinds. Dates and times are Text.
const (
	Null     Kind = "nothing"
	Text     Kind = "text"
	Block    Kind = "block text"
	Bool     Kind = "true or false"
	Number   Kind = "a number"
	List     Kind = "a list"
	Mapping  Kind = "a mapping"
	KeyValue Kind = "a key with its value"
)

// Is reports whether the node is of one of the kinds. It is false for nil.
func (n *Node) Is(kinds ...Kind) bool { return n != nil && slices.Contains(kinds, n.Kind) }

// IsTrue reports whether the node is the boolean true.
func (n *Node) IsTrue() bool { return n.Is(Bool) && strings.EqualFold(n.Text, "true") }

// Place is a position in a file. Line and Column count from 1.
type Place struct{ Line, Column int }

// Start is the place of problems that concern the whole file.
var Start = Place{1, 1}

// Pair is a key of a mapping, with its place and its value.
type Pair struct {
	Key   string
	At    Place
	Value *Node
}

// Pairs returns a mapping's keys and values in the order written. A duplicate or non-string key is reported as a
// problem and left out. The argument "what" names the mapping in error messages.
func (r *Reader) Pairs(n *Node, what string) ([]Pair, bool) {
	if !r.checkMapping(n, what) {
		return nil, false
	}

	var pairs []Pair
	seen := firstLines{}
	for _, pair := range n.Items {
		if key := pair.Key; key.Kind != Text {
			r.Report(key, "key %s is %s: put it in quotes", Shorten(r.Source[key.Start:key.End]), key.Kind)
		} else if r.checkNewKey(seen, key) {
			pairs = append(pairs, Pair{key.Text, key.Place, pair.Value})
		}
	}
	return pairs, true
}

func (r *Reader) checkMapping(n *Node, what string) bool {
	if n.Kind != Mapping {
		r.Report(n, "%s must be a mapping (key: value), not %s", what, n.Kind)
	}
	return n.Kind == Mapping
}

// firstLines has the line on which each key of one mapping first appears.
type firstLines map[string]int

// checkNewKey adds a key to those seen, or reports that it is a duplicate.
func (r *Reader) checkNewKey(seen firstLines, key *Node) bool {
	if first, twice := seen[key.Text]; twice {
		r.Report(key, "duplicate key %q: it is already defined on line %d", Shorten(key.Text), first)
		return false
	}
	seen[key.Text] = key.Line
	return true
}

// ReportUnknown reports a key that is not among the allowed ones. It returns the key that was probably meant, or "".
func (r *Reader) ReportUnknown(p Pair, allowed []string) string {
	if r.Full() { // the search is slow, and a file may have very many keys
		return ""
	}
	meant, found := text.Nearest(Shorten(p.Key), allowed)
	if found {
		r.ReportAt(p.At, "unknown key %q: did you mean %q?", Shorten(p.Key), meant)
		return meant
	}
	r.ReportAt(p.At, "unknown key %q: the keys allowed here are %s", Shorten(p.Key), strings.Join(allowed, ", "))
	return ""
}

// Shorten cuts text from a file to a length that fits in a message.
func Shorten(s string) string {
	if len(s) > 60 {
		return strings.ToValidUTF8(s[:60], "") + "…"
	}
	return s
}
