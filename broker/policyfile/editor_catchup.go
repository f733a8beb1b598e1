package policyfile

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/yamlfile"
	"pim-ssh/broker/policy"
)

// CatchUp updates a policy.yaml that describes the revision doc, so that it describes the revision next. It edits only
// the values that differ.
//
// The caller must check that the result matches next. Some defaults depend on other settings, so an edit can also
// change a setting that the file leaves out.
func (e *Editor) CatchUp(doc, next *policy.Document) {
	treeOf := func(d *policy.Document) *node { return newReader(e.name).Parse([]byte(Write(d))) }
	e.catchUpMapping(treeOf(doc), treeOf(next), nil)
}

// catchUpValue changes the value at a path from old to next. Both nodes were parsed from the output of Write.
func (e *Editor) catchUpValue(old, next *node, path []string) {
	own := e.find(path...)
	isSameType := own != nil && own.Kind == next.Kind
	switch {
	case isSameType && next.Kind == yamlfile.Mapping:
		e.catchUpMapping(old, next, path)
	case isSameType && next.Kind == yamlfile.List:
		e.catchUpList(own, next)
	case own == nil && isBlockMapping(next): // a new mapping, such as a role, gets one line for each key
		e.catchUpMapping(nil, next, path)
	default:
		e.Set(oneLine(next), path...)
	}
}

func (e *Editor) catchUpMapping(old, next *node, path []string) {
	own := e.find(path...)
	var added, changed []string
	for _, pair := range itemsOf(next) {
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
	isRemoved := func(pair *node) bool {
		key := textOf(nameOf(pair))
		return nodeAt(old, key) != nil && nodeAt(next, key) == nil
	}
	e.change(own, isRemoved, added...)
	for _, key := range changed {
		e.catchUpValue(nodeAt(old, key), nodeAt(next, key), append(path, key))
	}
}

// catchUpList changes a list in the file to match the next revision's list. Items that are in both keep their comments.
func (e *Editor) catchUpList(own, next *node) {
	items := itemsOf(own)
	var written, added []string
	for _, item := range items {
		written = append(written, oneLine(item))
	}

	isKept := map[*node]bool{}
	for _, wanted := range itemsOf(next) {
		i := slices.Index(written, oneLine(wanted))
		if i < 0 { // no exact match, but the file may have the same SSH key followed by a comment
			i = slices.IndexFunc(items, func(item *node) bool { return sameKey(item, textOf(wanted)) })
		}
		if i < 0 {
			added = append(added, oneLine(wanted))
		} else {
			isKept[items[i]] = true
		}
	}
	e.change(own, func(item *node) bool { return !isKept[item] }, added...)
}

func isBlockMapping(n *node) bool {
	return n.Kind == yamlfile.Mapping && !n.InBrackets
}

// oneLine writes a node as one line of YAML, and nil as "".
func oneLine(n *node) string {
	var items []string
	for _, item := range itemsOf(n) {
		items = append(items, oneLine(item))
	}
	switch {
	case n == nil:
		return ""
	case n.Kind == yamlfile.Mapping:
		return "{" + strings.Join(items, ", ") + "}"
	case n.Kind == yamlfile.List:
		return "[" + strings.Join(items, ", ") + "]"
	case n.Kind == yamlfile.KeyValue:
		return oneLine(n.Key) + ": " + oneLine(n.Value)
	case n.Quoted:
		return Word(n.Text)
	}
	return n.Text
}
