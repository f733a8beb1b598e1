package play

import (
	"context"
	"fmt"
	"strings"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/cmd/pim-ssh/cli"
)

// Limits of what a search prints. JSON has every line, whole.
const (
	maxMatches    = 20  // lines of one recording
	excerpt       = 100 // bytes before and after the text
	maxUnsearched = 200
)

// searchView prints the lines that have a text, under the headings of their recordings.
type searchView struct {
	*textView
	env    *cli.Env
	wanted string // in lower case

	tails    map[stream]string // the ends of lines that are broken
	matches  int               // in this recording
	isShown  bool
	isBroken bool

	searched, found, incomplete int
	unsearched                  []string
}

func newSearchView(env *cli.Env, text string) *searchView {
	return &searchView{textView: newTextView(env), env: env, wanted: strings.ToLower(text)}
}

func (v *searchView) begin(h *heading) error {
	v.heading, v.transcript = h, newTranscript(h.Columns, v.search)
	v.tails, v.matches, v.isShown, v.isBroken = map[stream]string{}, 0, false, false
	if strings.Contains(strings.ToLower(h.Command+"\n"+h.asRecorded), v.wanted) {
		v.show()
	}
	h.tellWhole(v.transcript)
	return nil
}

func (v *searchView) show() {
	if !v.isShown {
		v.isShown, v.found = true, v.found+1
		_ = v.printHeading() // its texts were decoded from JSON
	}
}

func (v *searchView) search(l line) {
	if !l.Gone {
		l.Text, v.tails[l.stream] = v.tails[l.stream]+l.Text, ""
	}
	lower := strings.ToLower(l.Text)
	at := strings.Index(lower, v.wanted)
	if at < 0 && l.Broken {
		v.tails[l.stream] = l.Text[max(0, len(l.Text)-2*maxSearch):]
	}
	if at < 0 {
		return
	}
	v.show()
	switch v.matches++; {
	case v.isJSON:
		v.line(l)
	case v.matches <= maxMatches:
		if len(lower) != len(l.Text) {
			l.Text = lower // the position is of this one
		}
		around := l.Text[max(0, at-excerpt):min(len(l.Text), at+len(v.wanted)+excerpt)]
		v.print(l.margin(), v.heading.timeOf(l.at).String()+" "+strings.ToValidUTF8(around, ""))
	}
}

func (v *searchView) event(_ context.Context, e recording.Event) error {
	v.transcript.event(e)
	return nil
}

func (v *searchView) remark(r verify.Remark) error {
	if breaks(r) || r.Kind == verify.Unrecorded || r.Kind == verify.Cut {
		v.isBroken = true
		v.transcript.flush()
	}
	return v.out.Flush()
}

func (v *searchView) end(state) error {
	if v.transcript.flush(); v.matches > maxMatches && !v.isJSON {
		v.print(ownLine, fmt.Sprintf("and %d more lines", v.matches-maxMatches))
	}
	if v.searched++; v.isBroken {
		if v.incomplete++; v.incomplete <= maxUnsearched {
			v.unsearched = append(v.unsearched, fmt.Sprintf("  %.300s", v.heading))
		}
	}
	return v.out.Flush()
}

func (v *searchView) close() error {
	err := v.out.Flush()
	v.env.Term.Info("%sfound in %d of %s", ownLine, v.found, cli.Count(v.searched, "recording"))
	if v.incomplete > 0 {
		v.env.Term.Warn("%scould not search all of %s:", ownLine, cli.Count(v.incomplete, "recording"))
	}
	warn(v.env, v.unsearched)
	return err
}
