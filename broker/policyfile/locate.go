package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
)

// locate converts the path of a policy.Problem, such as ["roles", "dba", "longest"], into a line and column in the
// file. It points at the value if that is a scalar, and otherwise at the value's key. If the end of the path is missing
// from the file, it points at the deepest part that exists.
func locate(root ast.Node, path []string) yamlfile.Place {
	found := yamlfile.PlaceOf(root)
	node := root
	for _, step := range path {
		var next yamlfile.Place
		node, next = descend(node, step)
		if node == nil {
			break
		}
		found = next
	}
	return found
}

// nodeAt returns the value at a path, or nil.
func nodeAt(node ast.Node, path ...string) ast.Node {
	for _, step := range path {
		node, _ = descend(node, step)
	}
	return node
}

// descend returns the child of a YAML mapping or list that one path element names, and the child's position in the
// file. The child is nil if there is none.
func descend(node ast.Node, step string) (ast.Node, yamlfile.Place) {
	switch node := node.(type) {
	case *ast.MappingNode:
		for _, pair := range node.Values {
			if key, is := pair.Key.(*ast.StringNode); is && key.Value == step {
				return pair.Value, placeOfValue(pair)
			}
		}
	case *ast.SequenceNode:
		for _, means := range []func(ast.Node, string) bool{sameText, sameKey, sameAccount, sameEligibility, samePart,
			sameFallback, sameSpan} {
			if i := slices.IndexFunc(node.Values, func(item ast.Node) bool { return means(item, step) }); i >= 0 {
				return node.Values[i], yamlfile.PlaceOf(node.Values[i])
			}
		}
	}
	return nil, yamlfile.Place{}
}

// placeOfValue returns the place of a pair's value if it is a scalar, else of its key.
func placeOfValue(pair *ast.MappingValueNode) yamlfile.Place {
	if _, is := pair.Value.(ast.ScalarNode); is {
		return yamlfile.PlaceOf(pair.Value)
	}
	return yamlfile.PlaceOf(pair.Key)
}

// The functions below report whether a YAML list item is the one that a policy.Problem's path names. A path names an
// item by its content, not by its index. A string is named by its text, an SSH key by the key without its comment, and
// a sudo rule by its account. Other items are named by the String method of their parsed value.

func sameText(item ast.Node, member string) bool {
	text, is := item.(*ast.StringNode)
	return is && text.Value == member
}

func sameKey(item ast.Node, member string) bool {
	return strings.HasPrefix(textOf(item), member+" ")
}

func sameAccount(item ast.Node, member string) bool {
	rule, is := item.(*ast.MappingNode)
	if !is {
		return false
	}
	as, _ := descend(rule, "as")
	return as != nil && sameText(as, member)
}

func sameEligibility(item ast.Node, member string) bool {
	return describe(item, (*reader).eligibility) == member
}

func samePart(item ast.Node, member string) bool { return describe(item, (*reader).part) == member }

func sameFallback(item ast.Node, member string) bool {
	return describe(item, (*reader).fallback) == member
}

// describe parses a YAML mapping with read(), and returns the String form of the result. That form is how a
// policy.Problem's path names the item. Parse errors are ignored, because they were reported when the file was first
// read.
func describe[T fmt.Stringer](item ast.Node, read func(*reader, ast.Node) T) string {
	if _, is := item.(*ast.MappingNode); !is {
		return ""
	}
	return read(&reader{}, item).String()
}

func sameSpan(item ast.Node, member string) bool {
	spans, _ := parseSpans(textOf(item))
	return slices.ContainsFunc(spans, func(s policy.Span) bool { return s.String() == member })
}
