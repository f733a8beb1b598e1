package policyfile

import (
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/policy"
)

// CatchUp updates a policy.yaml that describes the revision doc, so that it describes the revision next. It edits only
// the values that differ.
//
// The caller must check that the result matches next. Some defaults depend on other settings, so an edit can also
// change a setting that the file leaves out.
func (e *Editor) CatchUp(doc, next *policy.Document) {
	treeOf := func(d *policy.Document) ast.Node { return newReader(e.name).Parse([]byte(Write(d))) }
	e.catchUpMapping(treeOf(doc), treeOf(next), nil)
}

// catchUpValue changes the value at a path from old to next. Both nodes were parsed from the output of Write.
func (e *Editor) catchUpValue(old, next ast.Node, path []string) {
	own := e.find(path...)
	isSameType := own != nil && own.Type() == next.Type()
	switch {
	case isSameType && next.Type() == ast.MappingType:
		e.catchUpMapping(old, next, path)
	case isSameType && next.Type() == ast.SequenceType:
		e.catchUpList(own, next)
	case own == nil && isBlockMapping(next): // a new mapping, such as a role, gets one line for each key
		e.catchUpMapping(nil, next, path)
	default:
		e.Set(oneLine(next), path...)
	}
}

func (e *Editor) catchUpMapping(old, next ast.Node, path []string) {
	own := e.find(path...)
	var added, changed []string
	for _, pair := range collectionOf(next).items {
		key := textOf(nameOf(pair))
		value := nodeAt(next, key)
		switch {
		case oneLine(nodeAt(old, key)) == oneLine(value):
		case own != nil && nodeAt(own, key) == nil && !isBlockMapping(value):
			added = append(added, oneLine(pair))
		default:
			changed = append(changed, key)
		}
	}

	// Keys are added and removed in one step, because each step parses the file again.
	isRemoved := func(pair ast.Node) bool {
		key := textOf(nameOf(pair))
		return nodeAt(old, key) != nil && nodeAt(next, key) == nil
	}
	e.change(own, isRemoved, added...)
	for _, key := range changed {
		e.catchUpValue(nodeAt(old, key), nodeAt(next, key), append(path, key))
	}
}

// catchUpList changes a list in the file to match the next revision's list. Items that are in both keep their comments.
func (e *Editor) catchUpList(own, next ast.Node) {
	items := collectionOf(own).items
	var written, added []string
	for _, item := range items {
		written = append(written, oneLine(item))
	}

	isKept := map[ast.Node]bool{}
	for _, wanted := range collectionOf(next).items {
		i := slices.Index(written, oneLine(wanted))
		if i < 0 { // no exact match, but the file may have the same SSH key followed by a comment
			i = slices.IndexFunc(items, func(item ast.Node) bool { return sameKey(item, textOf(wanted)) })
		}
		if i < 0 {
			added = append(added, oneLine(wanted))
		} else {
			isKept[items[i]] = true
		}
	}
	e.change(own, func(item ast.Node) bool { return !isKept[item] }, added...)
}

func isBlockMapping(n ast.Node) bool {
	return n.Type() == ast.MappingType && collectionOf(n).close == nil
}

// oneLine writes a node as one line of YAML, and nil as "".
func oneLine(n ast.Node) string {
	var items []string
	for _, item := range collectionOf(n).items {
		items = append(items, oneLine(item))
	}
	switch n := n.(type) {
	case nil:
		return ""
	case *ast.MappingNode:
		return "{" + strings.Join(items, ", ") + "}"
	case *ast.SequenceNode:
		return "[" + strings.Join(items, ", ") + "]"
	case *ast.MappingValueNode:
		return oneLine(n.Key) + ": " + oneLine(n.Value)
	}
	if n.GetToken().Type == token.DoubleQuoteType {
		return Word(textOf(n))
	}
	return n.GetToken().Value
}
