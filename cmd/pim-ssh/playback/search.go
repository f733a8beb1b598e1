package playback

import (
	"context"
	"fmt"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Limits on what a search prints as text. JSON output has every matching line in full.
const (
	maxMatches    = 20  // matching lines per recording
	excerpt       = 100 // bytes of context before and after a match
	maxUnsearched = 200
)

// searchView prints the lines that contain the search text, under the headings of their recordings.
type searchView struct {
	*textView
	matcher
	env *cli.Env

	matches  int // matching lines in the current recording
	isShown  bool
	isBroken bool

	searched, found, incomplete int
	unsearched                  []string
}

func newSearchView(env *cli.Env, text string) *searchView {
	return &searchView{textView: newTextView(env), env: env, matcher: newMatcher(text)}
}

func checkSearch(text string) error {
	if strings.TrimSpace(text) == "" || len(text) > maxSearch || strings.ContainsAny(text, "\r\n") {
		return cli.Usage("--search 'DROP TABLE'", "--search requires one line of text of at most %d bytes", maxSearch)
	}
	return nil
}

// matcher searches for text, ignoring case. It also finds a match that spans the parts of a split long line.
type matcher struct {
	wanted string // the search text, in lower case
	// Very long lines arrive in several parts. tails keeps the end of the previous part in each stream, so that a match
	// can span two parts.
	tails map[stream]string
}

func newMatcher(text string) matcher { return matcher{fold(text), map[stream]string{}} }

// fold makes texts that look the same, apart from their case, equal.
func fold(text string) string {
	return strings.Map(func(r rune) rune {
		if r > unicode.MaxLatin1 && unicode.In(r, unicode.Cf, unicode.Variation_Selector) {
			return -1
		}
		return unicode.ToLower(r)
	}, norm.NFC.String(text))
}

// find returns the index of the search text in the lower-cased l.Text, or -1.
//
// Very long lines arrive in several parts. To find a match that spans two parts, find first modifies l.Text by
// prepending the end of the previous part.
func (m matcher) find(l *line) int {
	if !l.Gone {
		l.Text = m.tails[l.stream] + l.Text
		m.tails[l.stream] = ""
	}
	at := strings.Index(fold(l.Text), m.wanted)
	if at < 0 && l.Broken {
		m.tails[l.stream] = l.Text[max(0, len(l.Text)-2*maxSearch):]
	}
	return at
}

// around returns the match that find reported at the given index, with some context on each side.
func (m matcher) around(text string, at int) string {
	if lower := fold(text); len(lower) != len(text) {
		// The index "at" refers to the lower-cased text. Lower-casing changed the length, so the index may be wrong for
		// the original.
		text = lower
	}
	return strings.ToValidUTF8(text[max(0, at-excerpt):min(len(text), at+len(m.wanted)+excerpt)], "")
}

func (m matcher) isInCommand(h *heading) bool {
	return strings.Contains(fold(h.Command+"\n"+h.asRecorded), m.wanted)
}

// hidesText reports whether a remark means that part of a session could not be searched.
func hidesText(r accesscheck.Remark) bool {
	return breaks(r) || r.Kind == accesscheck.Unrecorded || r.Kind == accesscheck.Cut
}

func (v *searchView) begin(h *heading) error {
	v.heading = h
	v.transcript = newTranscript(h.Columns, v.search)
	v.tails = map[stream]string{}
	v.matches = 0
	v.isShown = false
	v.isBroken = false
	if v.isInCommand(h) {
		v.show()
	}
	h.noteFullCommand(v.transcript)
	return nil
}

func (v *searchView) show() {
	if !v.isShown {
		v.isShown = true
		v.found++
		_ = v.printHeading() // encoding cannot fail, because the heading's strings were decoded from JSON
	}
}

func (v *searchView) search(l line) {
	at := v.find(&l)
	if at < 0 {
		return
	}
	v.show()
	v.matches++
	switch {
	case v.isJSON:
		v.line(l)
	case v.matches <= maxMatches:
		v.print(l.margin(), v.heading.timeOf(l.at).String()+" "+v.around(l.Text, at))
	}
}

func (v *searchView) event(_ context.Context, e recording.Event) error {
	v.transcript.event(e)
	return nil
}

func (v *searchView) remark(r accesscheck.Remark) error {
	if hidesText(r) {
		v.isBroken = true
		v.transcript.flush()
	}
	return v.out.Flush()
}

func (v *searchView) end(state) error {
	v.transcript.flush()
	if v.matches > maxMatches && !v.isJSON {
		v.print(ownLine, fmt.Sprintf("and %d more lines", v.matches-maxMatches))
	}
	v.searched++
	if v.isBroken {
		v.incomplete++
		if v.incomplete <= maxUnsearched {
			v.unsearched = append(v.unsearched, fmt.Sprintf("  %.300s", v.heading))
		}
	}
	return v.out.Flush()
}

func (v *searchView) close() error {
	err := v.out.Flush()
	v.env.Term.Info("%sfound in %d of %s", ownLine, v.found, text.Count(v.searched, "recording"))
	if v.incomplete > 0 {
		v.env.Term.Warn("%scould not search all of %s:", ownLine, text.Count(v.incomplete, "recording"))
	}
	warn(v.env, v.unsearched)
	return err
}
