package policyfile

import (
	"slices"
	"strings"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/lib/yamlfile"
)

// Editor changes a policy.yaml in place, and preserves every byte outside the change. Printing the parsed tree again
// would lose blank lines and the alignment of comments.
//
// Changes are queued, and the text is parsed again only when find needs a part that has changed. Nodes are therefore
// valid only until the next call of find.
type Editor struct {
	name, text string
	root       *node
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

func (e *Editor) load(data []byte) {
	r := newReader(e.name)
	root := r.Parse(data)
	if r.Problems() > 0 {
		e.err = r.Err()
		return
	}
	e.text = r.Source
	e.root = root
	e.end = r.DocumentEnd()
}

// replace queues the replacement of e.text[start:end] with the given text. The "within" argument is the YAML node that
// is being changed.
func (e *Editor) replace(within *node, start, end int, text string) {
	e.queued = append(e.queued, replacement{span{start, end}, text, spanOf(within)})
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
func (e *Editor) find(path ...string) *node {
	var nearest span // the span of the value, or of its closest existing parent
	for n := len(path); n >= 0 && nearest.end == 0; n-- {
		nearest = spanOf(nodeAt(e.root, path[:n]...))
	}
	overlaps := func(r replacement) bool { return r.within.start < nearest.end && nearest.start < r.within.end }
	if slices.ContainsFunc(e.queued, overlaps) {
		e.apply()
	}
	return nodeAt(e.root, path...)
}

// itemsOf returns the items of a list, or the pairs of a mapping. It returns none for anything else, including nil.
func itemsOf(n *node) []*node {
	if n == nil {
		return nil
	}
	return n.Items
}

func spanOf(n *node) span {
	if n == nil {
		return span{}
	}
	return span{n.Start, n.End}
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
func (e *Editor) add(to *node, items ...string) {
	e.change(to, func(*node) bool { return false }, items...)
}

// change removes the matching items of a list or mapping, and adds others at its end, in the same style. An item that
// has lines of its own is removed with its comments.
func (e *Editor) change(n *node, isRemoved func(*node) bool, added ...string) {
	if n != nil && n.InBrackets {
		e.changeInBrackets(n, isRemoved, strings.Join(added, ", "))
		return
	}
	if len(itemsOf(n)) == 0 {
		return
	}

	left := len(n.Items) + len(added)
	var last, lines span
	for _, item := range n.Items {
		last = spanOf(item)
		lines = e.linesWithComments(last)
		if isRemoved(item) {
			e.replace(n, lines.start, lines.end, "")
			left--
		}
	}

	prefix := e.text[e.lines(last).start:last.start]
	if left == 0 { // with no items left, YAML would read the value as null
		empty := "[]\n"
		if n.Kind == yamlfile.Mapping {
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
func (e *Editor) insertLines(within *node, at int, lines string) {
	e.replace(within, at, at, when(e.text[at-1] != '\n', "\n")+lines+"\n")
}

var (
	commaAfter  = text.LazyRegexp(`^\s*, *`)
	commaBefore = text.LazyRegexp(`, *$`)
	onlyComma   = text.LazyRegexp(`^ *,?[ \t]*(#.*)?\n`)
)

func (e *Editor) changeInBrackets(n *node, isRemoved func(*node) bool, added string) {
	last := span{n.Start, n.Start + 1}
	var removed []span // adjacent items on one line are merged into one span
	for _, item := range n.Items {
		last = spanOf(item)
		previous := len(removed) - 1
		switch {
		case !isRemoved(item):
		case previous >= 0 && strings.Trim(e.text[removed[previous].end:last.start], ", ") == "":
			removed[previous].end = last.end
		default:
			removed = append(removed, last)
		}
	}

	separator := when(len(n.Items) > 0, ", ")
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
