package playback

import (
	"bufio"
	"context"
	"io"
	"strings"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// printer writes lines with a margin prefix, and escapes all unsafe characters.
type printer struct {
	out  *bufio.Writer
	term *term.Terminal             // writes to out
	size func() (columns, rows int) // nil if the output is not a terminal
}

func newPrinter(out io.Writer, size func() (columns, rows int)) printer {
	buffered := bufio.NewWriterSize(out, 32<<10)
	return printer{buffered, term.New(buffered, io.Discard, term.Options{}), size}
}

// print writes text after a margin. On a terminal it wraps long lines itself, because the terminal's own wrapping would
// put recorded text in the margin's columns.
func (p printer) print(margin, text string) {
	if p.size == nil && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		p.out.WriteString(margin + text + "\n") // fast path for printable ASCII, which most lines are
		return
	}
	if p.size == nil {
		p.term.Bytes([]byte(margin + strings.ReplaceAll(text, "\n", `\n`) + "\n"))
		return
	}

	columns, _ := p.size()
	parts := term.Block(strings.ReplaceAll(text, "\t", "    "), max(columns-len(margin), 2))
	if len(parts) == 0 {
		parts = []string{""}
	}
	for _, part := range parts {
		part = margin + strings.ReplaceAll(part, `\\`, `\`) + "\r\n"
		if len(part) > p.out.Available() {
			// Flush now, or the buffer would flush itself in the middle of this line. With --cast, each write becomes
			// an asciicast event, which must not end in the middle of a rune.
			p.out.Flush()
		}
		p.out.WriteString(part)
		// When one of pim-ssh's own lines wraps, give the continuation a different prefix. The line may quote an
		// untrusted command, which could otherwise imitate a new line from pim-ssh.
		if margin == ownLine {
			margin = "=  "
		}
	}
}

// warn prints pim-ssh's own lines to standard error. They may quote a recording, so they are escaped and wrapped.
func warn(env *cli.Env, lines []string) {
	p := newPrinter(env.Stderr, terminalSize(env.Stderr))
	for _, text := range lines {
		p.print(ownLine, text)
	}
	p.out.Flush()
}

type headingJSON struct {
	Type     string `json:"type"` // always "recording"
	*heading `json:",embed"`
	State    state `json:"state,omitzero"` // set only with --list
}

type lineJSON struct {
	Type      string                `json:"type"` // always "line"
	Recording statement.RecordingID `json:"recording"`
	At        statement.Time        `json:"at"`
	Stream    stream                `json:"stream"`
	Gone      bool                  `json:"gone,omitzero"`
	Text      string                `json:"text"`
}

// textView prints recordings as lines, or as JSON.
type textView struct {
	printer
	isJSON     bool
	heading    *heading
	transcript *transcript
	wasBlank   bool // whether the recording's previous line was blank
}

func newTextView(env *cli.Env) *textView {
	return &textView{printer: newPrinter(&env.Results, terminalSize(env.Stdout)), isJSON: env.JSON()}
}

func (v *textView) begin(h *heading) error {
	v.heading = h
	v.transcript = newTranscript(h.Columns, v.line)
	v.wasBlank = false
	err := v.printHeading()
	h.noteFullCommand(v.transcript)
	return err
}

func (v *textView) printHeading() error {
	if v.isJSON {
		return v.term.JSON(headingJSON{Type: "recording", heading: v.heading})
	}
	v.print(ownLine, v.heading.String())
	return nil
}

func (v *textView) line(l line) {
	if !v.isJSON {
		// Collapse runs of blank lines, because a full-screen program leaves dozens of them.
		isBlank := v.heading.Columns > 0 && l.stream == output && strings.Trim(l.Text, " ") == ""
		if !isBlank || !v.wasBlank {
			v.print(l.margin(), l.Text)
		}
		v.wasBlank = isBlank
		return
	}
	// Encoding valid UTF-8 cannot fail, and the next Flush reports any write error.
	_ = v.term.JSON(lineJSON{"line", v.heading.Recording, v.heading.timeOf(l.at), l.stream, l.Gone, strings.ToValidUTF8(l.Text, "\ufffd")})
}

func (v *textView) event(_ context.Context, e recording.Event) error {
	v.transcript.event(e)
	if e.Kind == recording.KindEnd && !v.isJSON {
		v.transcript.flush()
		v.print(ownLine, endingOf(e)+", at "+v.heading.timeOf(e.At).String())
	}
	_, err := v.out.Write(nil) // an empty write returns the error of any earlier write
	return err
}

// breaks reports whether a remark marks a discontinuity, so that the data after it does not follow on from the data
// before it.
func breaks(r accesscheck.Remark) bool {
	return r.Kind == accesscheck.Missing || r.Kind == accesscheck.Gap || r.Kind == accesscheck.Expired || r.Kind == accesscheck.Unreadable
}

func (v *textView) remark(r accesscheck.Remark) error {
	if breaks(r) || r.Kind == accesscheck.Running || r.Kind == accesscheck.Cut {
		v.transcript.flush()
	}
	if !v.isJSON {
		v.print(ownLine, labelOf(r)+": "+r.Text)
	}
	return v.out.Flush()
}

func (v *textView) end(state) error {
	v.transcript.flush()
	return v.out.Flush()
}

func (v *textView) close() error { return v.out.Flush() }
