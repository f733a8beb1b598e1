package yamlfile

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// YAML needs a space after a key in braces, as in {count: 1, from: [dba]}, before a comment, before a value on the line
// below its key, and instead of a tab in indentation. Files that earlier releases accepted may lack these spaces, so
// Reader.parse adds them to Source and parses it again.

// gap is where a space is missing.
type gap struct {
	Place
	offset int
}

// noteGapAt adds to gaps if a syntax error is due to a missing space.
func (r *Reader) noteGapAt(err *yaml.LoadError) {
	at := placeOf(err.Mark)
	lacksColon := err.ContextMsg == "while scanning a simple key"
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

// fillGaps adds the missing spaces to Source.
func (r *Reader) fillGaps() {
	var parts []string
	done := 0
	for _, g := range r.gaps {
		parts = append(parts, r.Source[done:g.offset])
		done = len(r.Source) - len(strings.TrimPrefix(r.Source[g.offset:], "\t"))
	}
	r.Source = strings.Join(append(parts, r.Source[done:]), " ")
	r.gaps = nil
}
