package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/yamlfile"
)

// locate returns the position in the file for a problem's path. That is the value's position if the value is a scalar,
// and otherwise the key's. If the file has only part of the path, the last step that exists is used.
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

// descend takes one step of a path and returns the child with its place, or nil.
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

// The functions below find the YAML list item that a policy.Problem's path refers to. A path identifies an item by its
// content, not by its index. Depending on the list, that is the item's text, an SSH key without its comment, a sudo
// rule's account, or the result of the parsed value's String method.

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

// describe parses a YAML mapping with read(), and returns the value as text so that it can be compared with a step of a
// problem's path. It ignores parse errors, because they were reported when the file was first read.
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
