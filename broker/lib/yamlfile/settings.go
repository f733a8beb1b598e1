package yamlfile

import (
	"reflect"
	"unicode"
	"unicode/utf8"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"
)

// Decode parses a settings file. The argument "into" must point to a struct with yaml tags, which an empty file leaves
// unchanged. Unknown and duplicate keys give an error of type Errors. The argument "keys" lists the valid keys of all
// nesting levels, so that a key at the wrong level gets a hint about indentation.
//
// Unlike Parse, Decode accepts anchors, merge keys, tags, block text, tabs and any bytes in comments. Earlier releases
// accepted these, and a daemon must still start with the same file after an upgrade.
func Decode(name string, data []byte, keys []string, into any) error {
	r := &Reader{Name: name}
	source, ok := r.decodeText(data)
	if !ok || !r.tokenize(source) || !r.checkOneDocument() {
		return r.Err()
	}

	root := r.parseTokens()
	if root == nil {
		return r.Err()
	}
	tree := r.checkTree(root)
	if len(r.problems) > 0 {
		return r.Err()
	}

	if err := yaml.NodeToValue(root, into, yaml.Strict()); err != nil {
		// The YAML library reports only the first problem, and in terms of Go types. Run our own check to get better
		// messages, and fall back to the library's error if that finds nothing.
		shapes{tree, keys}.check(root, reflect.TypeOf(into), "the file")
		if len(r.problems) == 0 {
			r.reportLibraryError("", err)
		}
		return r.Err()
	}
	r.checkValueEnds()
	return r.Err()
}

// checkOneDocument refuses content after the end of the first document, which the library would silently ignore.
func (r *Reader) checkOneDocument() bool {
	var end *token.Token
	started := false
	directiveLine := 0
	for _, t := range r.Tokens {
		switch {
		case t.Type == token.CommentType || t.Position.Line == directiveLine:
		case t.Type == token.DirectiveType && !started:
			directiveLine = t.Position.Line
		case t.Type == token.DocumentEndType, t.Type == token.DocumentHeaderType && started:
			end = t
		case end != nil && end.Type == token.DocumentEndType:
			r.ReportAt(placeOfToken(end), endOfDocument)
			return false
		case end != nil:
			r.ReportAt(placeOfToken(end), secondDocument)
			return false
		default:
			started = true
		}
	}
	return true
}

// checkValueEnds refuses an unquoted value that begins or ends with a no-break space or an invisible character. YAML
// makes that character part of the value, although the user sees only white space around it.
func (r *Reader) checkValueEnds() {
	for i, t := range r.Tokens {
		if t.Type != token.StringType || afterBlock(r.Tokens, i) {
			continue
		}
		first, _ := utf8.DecodeRuneInString(t.Value)
		last, _ := utf8.DecodeLastRuneInString(t.Value)
		if unicode.Is(unicode.Zs, first) || unicode.Is(unicode.Zs, last) {
			r.ReportAt(placeOfToken(t), oddSpaceAdvice)
		} else if unicode.Is(unicode.Cf, first) || unicode.Is(unicode.Cf, last) {
			r.ReportAt(placeOfToken(t), "this is "+invisibleAdvice)
		}
	}
}

// tree is a parsed settings file whose aliases are resolved.
type tree struct {
	*Reader
	anchors map[string]anchored
	targets map[*ast.AliasNode]ast.Node
}

// anchored is a value with an anchor, and its number of nodes once its aliases are expanded.
type anchored struct {
	value ast.Node
	size  int
}

// checkTree refuses duplicate keys, unknown aliases, and aliases that would expand to more than a file may contain.
func (r *Reader) checkTree(root ast.Node) tree {
	t := tree{r, map[string]anchored{}, map[*ast.AliasNode]ast.Node{}}
	if t.visit(root) > maxTokens {
		r.ReportAt(Start, "the aliases (*) in this file expand to more than %d values", maxTokens)
	}
	return t
}

// visit checks n and its children for duplicate keys and unknown aliases. It returns the number of nodes that n would
// have with all aliases expanded, capped at maxTokens+1.
func (t tree) visit(n ast.Node) int {
	size := 1
	switch n := n.(type) {
	case *ast.MappingNode:
		seen := firstLines{}
		for _, pair := range n.Values {
			size += t.visit(pair.Key) + t.visit(pair.Value)
			if key := t.resolve(pair.Key); key != nil {
				t.checkNewKey(seen, key.GetToken().Value, PlaceOf(pair.Key))
			}
		}
	case *ast.SequenceNode:
		for _, item := range n.Values {
			size += t.visit(item)
		}
	case *ast.TagNode:
		size += t.visit(n.Value)
	case *ast.MappingKeyNode:
		size += t.visit(n.Value)
	case *ast.AnchorNode:
		name := n.Name.GetToken().Value
		delete(t.anchors, name) // Treat the anchor as undefined inside its own value, so that the value cannot refer to itself.
		size += t.visit(n.Value)
		t.anchors[name] = anchored{n.Value, size}
	case *ast.AliasNode:
		name := n.Value.GetToken().Value
		target, known := t.anchors[name]
		if !known {
			t.Report(n, "unknown alias *%s: define &%[1]s above it, or put text that begins with * in quotes", Shorten(name))
		}
		t.targets[n] = target.value
		size += target.size
	case ast.ScalarNode:
		// Count a long string as several nodes, because the YAML library may copy it for each alias.
		size += len(n.GetToken().Value) / 64
	}
	return min(size, maxTokens+1)
}

// resolve returns the value behind anchors, aliases and tags. It is nil for an unknown alias.
func (t tree) resolve(n ast.Node) ast.Node {
	for {
		switch wrapper := n.(type) {
		case *ast.AnchorNode:
			n = wrapper.Value
		case *ast.TagNode:
			n = wrapper.Value
		case *ast.MappingKeyNode:
			n = wrapper.Value
		case *ast.AliasNode:
			n = t.targets[wrapper]
		default:
			return n
		}
	}
}
