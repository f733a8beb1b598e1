package yamlfile

import (
	"cmp"
	"fmt"
)

// Locate returns "NAME:LINE:COLUMN" of a setting, for a mistake that the program finds after Decode. Each path element
// is a key (string) or a 0-based list index (int). If only part of the path exists, Locate points to the deepest part.
// If no part exists, it returns only the file name.
func Locate(name string, data []byte, path ...any) string {
	r := &Reader{Name: name}
	if !r.decodeText(data) {
		return name
	}

	node := r.parse()
	found := name
	for _, step := range path {
		node = child(node, step)
		if node == nil {
			break
		}
		found = fmt.Sprintf("%s:%d:%d", name, node.Line, node.Column)
		node = cmp.Or(node.Value, node)
	}
	return found
}

// child returns the pair with a key, or the list item at an index, or nil.
func child(n *Node, step any) *Node {
	if !n.Is(List, Mapping) {
		return nil
	}
	for i, item := range n.Items {
		if (n.Kind == List && step == i) || (n.Kind == Mapping && step == item.Key.Text) {
			return item
		}
	}
	return nil
}
