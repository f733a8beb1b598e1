package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/text"
)

// Editor changes a policy.yaml in place: every byte that a change does not concern stays. Printing the parser's tree
// again would lose empty lines and the columns of comments.
type Editor struct {
	name, text string
	root       ast.Node
	spans      map[*token.Token]span
	err        error // the first; no change is made after it
}

// span is the bytes text[start:end].
type span struct{ start, end int }

// NewEditor starts from a text that Parse accepts.
func NewEditor(name string, text []byte) *Editor {
	e := &Editor{name: name}
	e.load(string(text))
	return e
}

// Text returns the changed file in UTF-8 with LF. The caller parses it, to check the policy's rules.
func (e *Editor) Text() ([]byte, error) { return []byte(e.text), e.err }

var doubleQuoted = text.LazyRegexp(`(?s)"(?:[^"\\]|\\.)*"`)

// load parses a text and finds each token in it: the lexer's own offsets drift after comments.
func (e *Editor) load(text string) {
	r := newReader(e.name)
	root := r.Parse([]byte(text))
	if r.Problems() > 0 {
		e.err = r.Err()
		return
	}
	e.text, e.root, e.spans = r.Source, root, map[*token.Token]span{}
	end := 0
	for _, t := range r.Tokens {
		written := strings.TrimSpace(t.Origin)
		if t.Type == token.DoubleQuoteType { // Origin is incomplete if there is an escape such as \u00a0
			written = doubleQuoted().FindString(e.text[end:])
		}
		gap, _, found := strings.Cut(e.text[end:], written)
		if !found || strings.TrimSpace(gap) != "" {
			e.err = fmt.Errorf("%s:%d: cannot edit the file without changing the formatting of this line", e.name, t.Position.Line)
			return
		}
		e.spans[t] = span{end + len(gap), end + len(gap) + len(written)}
		end = e.spans[t].end
	}
}

func (e *Editor) find(path ...string) ast.Node { return nodeAt(e.root, path...) }

// collection is a list or a mapping.
type collection struct {
	items       []ast.Node
	open, close *token.Token // the brackets; close is nil if each item has its own lines
}

func collectionOf(n ast.Node) collection {
	var c collection
	switch n := n.(type) {
	case *ast.SequenceNode:
		c = collection{n.Values, n.Start, n.End}
	case *ast.MappingNode:
		c = collection{nil, n.Start, n.End}
		for _, pair := range n.Values {
			c.items = append(c.items, pair)
		}
	}
	return c
}

func (e *Editor) spanOf(n ast.Node) span {
	if pair, is := n.(*ast.MappingValueNode); is {
		return span{e.spanOf(pair.Key).start, max(e.spanOf(pair.Value).end, e.spans[pair.Start].end)} // the value may be empty
	}
	switch c := collectionOf(n); {
	case c.close != nil:
		return span{e.spans[c.open].start, e.spans[c.close].end}
	case len(c.items) > 0:
		return span{e.spanOf(c.items[0]).start, e.spanOf(c.items[len(c.items)-1]).end}
	}
	return e.spans[n.GetToken()]
}

// lines widens a span to whole lines.
func (e *Editor) lines(s span) span {
	rest, _, _ := strings.Cut(e.text[s.end:], "\n")
	return span{strings.LastIndex(e.text[:s.start], "\n") + 1, min(s.end+len(rest)+1, len(e.text))}
}

// linesWithComments widens an item to whole lines, and to the comments about it: those directly above it in the same
// column, and those directly below it that are indented further.
func (e *Editor) linesWithComments(item span) span {
	s := e.lines(item)
	own := e.text[s.start:s.end]
	indent := strings.TrimSuffix(own, strings.TrimLeft(own, " "))
	for s.start > 0 {
		above := strings.LastIndex(e.text[:s.start-1], "\n") + 1
		if !strings.HasPrefix(e.text[above:], indent+"#") {
			break
		}
		s.start = above
	}
	for line := range strings.Lines(e.text[s.end:]) {
		if !strings.HasPrefix(line, indent+" ") || !strings.HasPrefix(strings.TrimSpace(line), "#") {
			break
		}
		s.end += len(line)
	}
	return s
}

// add writes an item after the last one of a list or mapping, in the same style.
func (e *Editor) add(to ast.Node, item string) {
	if e.err != nil {
		return
	}
	c := collectionOf(to)
	if len(c.items) == 0 {
		at := e.spans[c.open].end
		e.load(e.text[:at] + item + e.text[at:])
		return
	}
	last := e.spanOf(c.items[len(c.items)-1])
	if c.close != nil {
		e.load(e.text[:last.end] + ", " + item + e.text[last.end:])
		return
	}
	prefix := e.text[e.lines(last).start:last.start]
	end := e.linesWithComments(last).end
	e.load(strings.TrimSuffix(e.text[:end], "\n") + "\n" + prefix + item + "\n" + e.text[end:])
}

var (
	commaAfter  = text.LazyRegexp(`^\s*, *`)
	commaBefore = text.LazyRegexp(`, *$`)
	onlyComma   = text.LazyRegexp(`^ *,? *(#.*)?\n`)
)

// removeFirst removes the first matching item of a list or mapping, and reports whether there was one. An item that has
// lines of its own goes with its comments.
func (e *Editor) removeFirst(from ast.Node, matches func(ast.Node) bool) bool {
	c := collectionOf(from)
	at := slices.IndexFunc(c.items, matches)
	if at < 0 || e.err != nil {
		return false
	}
	item := e.spanOf(c.items[at])
	before, after := e.text[:item.start], e.text[item.end:]
	prefix := e.text[e.lines(item).start:item.start]
	lines := e.linesWithComments(item)
	sharesLine := c.close != nil && !onlyComma().MatchString(prefix+after)
	switch {
	case sharesLine && commaAfter().MatchString(after):
		e.load(before + commaAfter().ReplaceAllString(after, ""))
	case sharesLine:
		e.load(commaBefore().ReplaceAllString(before, "") + after)
	case c.close == nil && len(c.items) == 1: // no lines at all would be null
		empty := "[]\n"
		if from.Type() == ast.MappingType {
			empty = "{}\n"
		}
		e.load(e.text[:lines.start] + strings.Repeat(" ", len(prefix)) + empty + e.text[lines.end:])
	default:
		e.load(e.text[:lines.start] + e.text[lines.end:])
	}
	return true
}
