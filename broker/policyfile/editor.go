package policyfile

import (
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"pim-ssh/broker/lib/text"
)

// Editor changes a policy.yaml in place, and preserves every byte outside the change. Printing the parsed tree again
// would lose blank lines and the alignment of comments.
//
// Changes are queued, and the text is parsed again only when find needs a part that has changed. Nodes are therefore
// valid only until the next call of find.
type Editor struct {
	name, text string
	root       ast.Node
	spans      map[*token.Token]span
	end        int // offset of the document's end, before any closing "..."
	queued     []replacement
	err        error // the first error, after which no change is made
}

// replacement is a change that has not been applied to the text yet.
type replacement struct {
	span
	text string
	// The text range of the YAML list, mapping or pair that is being changed. The parsed nodes in this range are out of
	// date until the change is applied.
	within span
}

// span is the bytes text[start:end].
type span struct{ start, end int }

// NewEditor starts from a text that Parse accepts.
func NewEditor(name string, text []byte) *Editor {
	e := &Editor{name: name}
	e.load(text)
	return e
}

// Text returns the edited file as UTF-8 with LF line endings. The caller must parse the result to check the policy's
// rules.
func (e *Editor) Text() ([]byte, error) {
	e.apply()
	return []byte(e.text), e.err
}

var doubleQuoted = text.LazyRegexp(`(?s)"(?:[^"\\]|\\.)*"`)

// load parses a text and works out each token's position itself, because the lexer's offsets drift after comments.
func (e *Editor) load(data []byte) {
	r := newReader(e.name)
	root := r.Parse(data)
	if r.Problems() > 0 {
		e.err = r.Err()
		return
	}

	e.text = string(text.Decode(data)) // r.Source cannot be used, because its tabs were replaced with spaces
	e.root = root
	e.spans = map[*token.Token]span{}
	e.end = len(e.text)

	end := 0
	for _, t := range r.Tokens {
		written := strings.TrimSpace(t.Origin)
		// Take a double-quoted string from the source text. The lexer's copy, t.Origin, is incomplete if the string has
		// an escape such as \u00a0.
		if t.Type == token.DoubleQuoteType {
			written = doubleQuoted().FindString(r.Source[end:])
		}
		gap, _, found := strings.Cut(r.Source[end:], written)
		if !found || strings.TrimSpace(gap) != "" {
			e.err = fmt.Errorf("%s:%d: cannot edit the file without changing the formatting of this line", e.name, t.Position.Line)
			return
		}
		e.spans[t] = span{end + len(gap), end + len(gap) + len(written)}
		end = e.spans[t].end
		if t.Type == token.DocumentEndType {
			e.end = min(e.end, e.spans[t].start)
		}
	}
}

// replace queues the replacement of e.text[start:end] with the given text. The "within" argument is the YAML node that
// is being changed.
func (e *Editor) replace(within ast.Node, start, end int, text string) {
	e.queued = append(e.queued, replacement{span{start, end}, text, e.spanOf(within)})
}

// apply makes the queued changes and parses the result.
func (e *Editor) apply() {
	if len(e.queued) == 0 || e.err != nil {
		return
	}

	slices.SortStableFunc(e.queued, func(a, b replacement) int { return a.start - b.start })
	var changed []byte
	done := 0
	for _, r := range e.queued {
		changed = append(changed, e.text[done:max(done, r.start)]+r.text...)
		done = max(done, r.end)
	}

	e.queued = nil
	e.load(append(changed, e.text[done:]...))
}

// find returns the value at a path after all changes so far, or nil.
func (e *Editor) find(path ...string) ast.Node {
	var nearest span // the span of the value, or of its closest existing parent
	for n := len(path); n >= 0 && nearest.end == 0; n-- {
		nearest = e.spanOf(nodeAt(e.root, path[:n]...))
	}
	overlaps := func(r replacement) bool { return r.within.start < nearest.end && nearest.start < r.within.end }
	if slices.ContainsFunc(e.queued, overlaps) {
		e.apply()
	}
	return nodeAt(e.root, path...)
}

// collection is a list or a mapping.
type collection struct {
	items       []ast.Node
	open, close *token.Token // the bracket tokens; the closing token is nil in YAML's block style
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
	switch n := n.(type) {
	case nil:
		return span{}
	case *ast.MappingValueNode:
		// A key and value pair ends where its value ends. If the value is empty, the pair ends at its colon (n.Start).
		return span{e.spanOf(n.Key).start, max(e.spanOf(n.Value).end, e.spans[n.Start].end)}
	case *ast.LiteralNode:
		return span{e.spans[n.Start].start, e.spanOf(n.Value).end}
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

// add writes an item after the last one of a list or mapping.
func (e *Editor) add(to ast.Node, items ...string) {
	e.change(to, func(ast.Node) bool { return false }, items...)
}

// change removes the matching items of a list or mapping, and adds others at its end, in the same style. An item that
// has lines of its own is removed with its comments.
func (e *Editor) change(n ast.Node, isRemoved func(ast.Node) bool, added ...string) {
	c := collectionOf(n)
	if c.close != nil {
		e.changeInBrackets(n, isRemoved, strings.Join(added, ", "))
		return
	}
	if len(c.items) == 0 {
		return
	}

	left := len(c.items) + len(added)
	var last, lines span
	for _, item := range c.items {
		last = e.spanOf(item)
		lines = e.linesWithComments(last)
		if isRemoved(item) {
			e.replace(n, lines.start, lines.end, "")
			left--
		}
	}

	prefix := e.text[e.lines(last).start:last.start]
	if left == 0 { // with no items left, YAML would read the value as null
		empty := "[]\n"
		if n.Type() == ast.MappingType {
			empty = "{}\n"
		}
		e.replace(n, lines.end, lines.end, strings.Repeat(" ", len(prefix))+empty)
	}
	if len(added) > 0 {
		e.insertLines(n, lines.end, prefix+strings.Join(added, "\n"+prefix))
	}
}

// insertLines inserts whole lines at the offset "at", which must be the start of a line or the end of the file. When it
// appends to a file that lacks its final newline, it adds that newline first.
func (e *Editor) insertLines(within ast.Node, at int, lines string) {
	e.replace(within, at, at, when(e.text[at-1] != '\n', "\n")+lines+"\n")
}

var (
	commaAfter  = text.LazyRegexp(`^\s*, *`)
	commaBefore = text.LazyRegexp(`, *$`)
	onlyComma   = text.LazyRegexp(`^ *,?[ \t]*(#.*)?\n`)
)

func (e *Editor) changeInBrackets(n ast.Node, isRemoved func(ast.Node) bool, added string) {
	c := collectionOf(n)
	last := e.spans[c.open]
	var removed []span // adjacent items on one line are merged into one span
	for _, item := range c.items {
		last = e.spanOf(item)
		previous := len(removed) - 1
		switch {
		case !isRemoved(item):
		case previous >= 0 && strings.Trim(e.text[removed[previous].end:last.start], ", ") == "":
			removed[previous].end = last.end
		default:
			removed = append(removed, last)
		}
	}

	separator := when(len(c.items) > 0, ", ")
	for _, item := range removed {
		lines := e.lines(item)
		before := e.text[lines.start:item.start]
		comma := commaAfter().FindString(e.text[item.end:])
		switch {
		case item.end == last.end && added != "": // the new items replace the removed last item
			separator = ""
		case onlyComma().MatchString(before + e.text[item.end:lines.end]):
			item = e.linesWithComments(item)
		case comma != "":
			item.end += len(comma)
		default:
			item.start -= len(commaBefore().FindString(before))
		}
		e.replace(n, item.start, item.end, "")
	}

	if added != "" {
		e.replace(n, last.end, last.end, separator+added)
	}
}
