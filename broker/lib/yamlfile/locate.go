package yamlfile

import (
	"fmt"

	"github.com/goccy/go-yaml/ast"
)

// Locate returns "NAME:LINE:COLUMN" of a setting, for a mistake that the program finds after Decode. Each path element
// is a key (string) or a 0-based list index (int). If only part of the path exists, Locate points to the deepest part.
// If no part exists, it returns only the file name.
func Locate(name string, data []byte, path ...any) string {
	r := &Reader{Name: name}
	source, ok := r.decodeText(data)
	if !ok || !r.tokenize(source) {
		return name
	}

	node := r.parseTokens()
	found := name
	tree := r.checkTree(node)
	for _, step := range path {
		var at Place
		node, at = child(tree.resolve(node), step)
		if node == nil {
			break
		}
		found = fmt.Sprintf("%s:%d:%d", name, at.Line, at.Column)
	}
	return found
}

// child returns the value at a key or list index, and the position of that key or item. The value is nil if there is
// none.
func child(n ast.Node, step any) (ast.Node, Place) {
	switch n := n.(type) {
	case *ast.MappingNode:
		for _, pair := range n.Values {
			if step == pair.Key.GetToken().Value {
				return pair.Value, PlaceOf(pair.Key)
			}
		}
	case *ast.SequenceNode:
		if i, is := step.(int); is && i >= 0 && i < len(n.Values) {
			return n.Values[i], PlaceOf(n.Values[i])
		}
	}
	return nil, Place{}
}
