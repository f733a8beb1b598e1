package yamlfile

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// YAML needs a space after a key in braces, as in {count: 1, from: [dba]}, before a comment, and before a value on the
// line below its key. It allows no tab after the indentation. Earlier releases accepted files with these mistakes, so
// Reader.parse corrects them in Source and parses it again.

// gap is where a space is missing, or a tab is too many.
type gap struct {
	Place
	offset int
}

// noteGapAt adds to gaps if a syntax error is due to one of these mistakes.
func (r *Reader) noteGapAt(err *yaml.LoadError) {
	at := placeOf(err.Mark)
	lacksColon := err.ContextMsg == scanningKey
	if lacksColon {
		at = placeOf(err.ContextMark)
	}
	offset := r.newCursor().moveTo(at)
	around := r.Source[max(offset-1, 0):min(offset+1, len(r.Source))]
	if slices.Contains([]string{":[", ":{", `"#`, "'#", "]#", "}#", ",#", "[#", "{#", " \t"}, around) ||
		(lacksColon && strings.HasSuffix(strings.TrimRight(r.Source[:offset], " \n"), ":")) {
		r.gaps = append(r.gaps, gap{at, offset})
	}
}

// noteGapIn adds to gaps if a key that has no colon after it is really a key and a value, such as count:1.
func (r *Reader) noteGapIn(key *Node) {
	name, value, _ := strings.Cut(r.Source[key.Start:key.End], ":")
	if key.Kind == Text && !key.Quoted && value != "" && value[0] != '/' {
		r.gaps = append(r.gaps, gap{Place{key.Line, key.Column + len(name) + 1}, key.Start + len(name) + 1})
	}
}

// fillGaps adds the missing spaces to Source, and removes the tabs.
func (r *Reader) fillGaps() {
	var filled []byte
	done := 0
	for _, g := range r.gaps {
		filled = append(filled, r.Source[done:g.offset]...)
		done = g.offset
		if r.Source[done] == '\t' {
			done++
		} else {
			filled = append(filled, ' ')
		}
	}
	r.Source = string(filled) + r.Source[done:]
	r.gaps = nil
}
