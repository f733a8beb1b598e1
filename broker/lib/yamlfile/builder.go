package yamlfile

import (
	"strings"

	"go.yaml.in/yaml/v4"
)

// builder converts the parser's tree to Nodes, in the order of the file. It finds where each value ends, and resolves
// aliases. In a settings file it also refuses duplicate keys.
type builder struct {
	*Reader
	*cursor
	anchors map[*yaml.Node]anchored
	values  int // the number of values so far, with aliases expanded
}

// anchored is a value with an anchor, and the number of values that it expands to.
type anchored struct {
	node   Node
	values int
}

func (b *builder) node(from *yaml.Node) *Node {
	before := b.values
	b.values += 1 + len(from.Value)/64 // each alias of a long text may be copied

	// The parser's position of an empty value is that of whatever comes next.
	if from.Kind != yaml.ScalarNode || from.Value != "" || from.Style != 0 || from.Anchor != "" || from.Tag == "!" {
		b.moveTo(Place{from.Line, from.Column})
	}
	n := &Node{Place: b.at, Start: b.offset}
	switch from.Kind {
	case yaml.AliasNode:
		b.alias(n, from)
	case yaml.ScalarNode:
		b.scalar(n, from)
	default:
		b.collection(n, from)
	}
	n.End = b.offset

	if from.Anchor != "" {
		b.anchors[from] = anchored{*n, b.values - before}
	}
	return n
}

func (b *builder) alias(n *Node, from *yaml.Node) {
	target, known := b.anchors[from.Alias] // an anchor is not known inside its own value
	switch {
	case b.plain:
		n.Kind = Null // Reader.checkPlain refuses it, and must not expand it
	case known:
		n.Kind = target.node.Kind
		n.Text = target.node.Text
		n.Items = target.node.Items
		b.values = min(b.values+target.values, 2*maxValues)
	default:
		b.reportUnknownAlias(n.Place, from.Value)
	}
	b.skipWords(from.Value)
}

func (b *builder) scalar(n *Node, from *yaml.Node) {
	for (from.Anchor != "" || from.Style&yaml.TaggedStyle != 0 || from.Tag == "!") && b.skipMark("&!") {
		b.skipUntil(" \t\n,]}")
	}

	n.Text = strings.Map(unhide, from.Value)
	n.Kind = kindOf(from)
	n.Quoted = from.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
	if n.Quoted {
		b.skipSpace()
		b.skipQuoted()
	} else {
		if from.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0 {
			b.skipSpace()
			b.skipUntil("\n")
		}
		b.skipWords(n.Text)
	}
	if from.Style == 0 { // as earlier releases read a settings file
		n.Text = strings.ReplaceAll(n.Text, "\t", "")
	}
	b.scalars = append(b.scalars, n)

	if from.Tag == "!!binary" && from.Decode(&n.Text) != nil {
		b.Report(n, "this is not valid base64")
	}
}

// kindOf returns the kind of a scalar. Unlike the library, it takes 1e3, 0089, 0X1F and whole numbers beyond 64 bits for
// text, because policies have these as names, labels and subjects without quotes.
func kindOf(n *yaml.Node) Kind {
	switch {
	case n.Tag == "!!null":
		return Null
	case n.Tag == "!!bool":
		return Bool
	case n.Style&(yaml.LiteralStyle|yaml.FoldedStyle) != 0:
		return Block
	case n.Tag == "!!int" && !strings.ContainsAny(n.Value[:min(2, len(n.Value))], "XOB"),
		n.Tag == "!!float" && (strings.Contains(n.Value, ".") || n.Value == "-0"):
		return Number
	}
	return Text
}

func (b *builder) collection(n *Node, from *yaml.Node) {
	// The pair in [a: b] has the flow style but no braces, and begins at its key.
	n.InBrackets = from.Style&yaml.FlowStyle != 0 && (from.Kind == yaml.SequenceNode || len(from.Content) == 0 ||
		n.Place != Place{from.Content[0].Line, from.Content[0].Column})
	if n.InBrackets {
		b.skipUntil("[{")
		b.skipMark("[{")
	}

	if from.Kind == yaml.SequenceNode {
		n.Kind = List
		for _, item := range from.Content {
			if !n.InBrackets {
				b.skipMark("-")
			}
			n.Items = append(n.Items, b.node(item))
		}
	} else {
		n.Kind = Mapping
		b.pairs(n, from.Content)
	}

	if n.InBrackets {
		b.skipMark("]}")
	}
}

func (b *builder) pairs(mapping *Node, content []*yaml.Node) {
	seen := firstLines{}
	for i := 0; i < len(content); i += 2 {
		b.skipSpace()
		isComplex := b.isAt("?")
		pair := &Node{Kind: KeyValue, Place: b.at, Start: b.offset}
		pair.Key = b.node(content[i])
		if !isComplex {
			pair.Place = pair.Key.Place
			pair.Start = pair.Key.Start
		}
		if !b.skipMark(":") && mapping.InBrackets {
			b.noteGapIn(pair.Key)
		}
		pair.Value = b.node(content[i+1])
		pair.End = b.offset

		if !b.plain { // Reader.Pairs does this for a plain file, in which "brokers" may be repeated
			b.checkNewKey(seen, pair.Key)
		}
		mapping.Items = append(mapping.Items, pair)
	}
}
