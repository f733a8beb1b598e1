package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
)

// locate converts the path of a policy.Problem, such as ["roles", "dba", "longest"], into a line and column in the
// file. It points at the value if that is a scalar, and otherwise at the value's key. If the end of the path is missing
// from the file, it points at the deepest part that exists.
func locate(root *node, path []string) yamlfile.Place {
	found := root.Place
	n := root
	for _, step := range path {
		var next yamlfile.Place
		n, next = descend(n, step)
		if n == nil {
			break
		}
		found = next
	}
	return found
}

// nodeAt returns the value at a path, or nil.
func nodeAt(n *node, path ...string) *node {
	for _, step := range path {
		n, _ = descend(n, step)
	}
	return n
}

// descend returns the child of a YAML mapping or list that one path element names, and the child's position in the
// file. The child is nil if there is none.
func descend(n *node, step string) (*node, yamlfile.Place) {
	switch {
	case n.Is(yamlfile.Mapping):
		for _, pair := range n.Items {
			if sameText(pair.Key, step) {
				return pair.Value, placeOfValue(pair)
			}
		}
	case n.Is(yamlfile.List):
		for _, means := range []func(*node, string) bool{sameText, sameKey, sameAccount, sameEligibility, samePart,
			sameFallback, sameSpan} {
			if i := slices.IndexFunc(n.Items, func(item *node) bool { return means(item, step) }); i >= 0 {
				return n.Items[i], n.Items[i].Place
			}
		}
	}
	return nil, yamlfile.Place{}
}

// placeOfValue returns the place of a pair's value if it is a scalar, else of its key.
func placeOfValue(pair *node) yamlfile.Place {
	if pair.Value.Is(yamlfile.List, yamlfile.Mapping) {
		return pair.Place
	}
	return pair.Value.Place
}

// The functions below report whether a YAML list item is the one that a policy.Problem's path names. A path names an
// item by its content, not by its index. A string is named by its text, an SSH key by the key without its comment, and
// a sudo rule by its account. Other items are named by the String method of their parsed value.

func sameText(item *node, member string) bool {
	return item != nil && item.Text == member && item.Kind == yamlfile.Text
}

func sameKey(item *node, member string) bool {
	return strings.HasPrefix(textOf(item), member+" ")
}

func sameAccount(item *node, member string) bool {
	return item.Kind == yamlfile.Mapping && sameText(nodeAt(item, "as"), member)
}

func sameEligibility(item *node, member string) bool {
	return describe(item, (*reader).eligibility) == member
}

func samePart(item *node, member string) bool { return describe(item, (*reader).part) == member }

func sameFallback(item *node, member string) bool {
	return describe(item, (*reader).fallback) == member
}

// describe parses a YAML mapping with read(), and returns the String form of the result. That form is how a
// policy.Problem's path names the item. Parse errors are ignored, because they were reported when the file was first
// read.
func describe[T fmt.Stringer](item *node, read func(*reader, *node) T) string {
	if !item.Is(yamlfile.Mapping) {
		return ""
	}
	return read(&reader{}, item).String()
}

func sameSpan(item *node, member string) bool {
	spans, _ := parseSpans(textOf(item))
	return slices.ContainsFunc(spans, func(s policy.Span) bool { return s.String() == member })
}
