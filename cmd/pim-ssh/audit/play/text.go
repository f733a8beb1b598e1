package play

import (
	"bufio"
	"context"
	"io"
	"strings"

	"pim-ssh/broker/recording"
	"pim-ssh/broker/recording/verify"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

// printer writes lines behind a margin, with everything unsafe escaped.
type printer struct {
	out  *bufio.Writer
	term *term.Terminal             // on out
	size func() (columns, rows int) // nil where output is no terminal
}

func newPrinter(out io.Writer, size func() (columns, rows int)) printer {
	buffered := bufio.NewWriterSize(out, 32<<10)
	return printer{buffered, term.New(buffered, io.Discard, term.Options{}), size}
}

// print breaks a line for a terminal itself, which would put the rest where the margin belongs.
func (p printer) print(margin, text string) {
	if p.size == nil && !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' }) {
		p.out.WriteString(margin + text + "\n") // most lines, and much faster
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
			p.out.Flush() // a cast takes no half of a rune
		}
		p.out.WriteString(part)
		if margin == ownLine { // a heading quotes a command, which must not begin a line of play's
			margin = "=  "
		}
	}
}

// warn prints lines of play's that quote a recording to standard error.
func warn(env *cli.Env, lines []string) {
	p := newPrinter(env.Stderr, terminalSize(env.Stderr))
	for _, text := range lines {
		p.print(ownLine, text)
	}
	p.out.Flush()
}

type headingJSON struct {
	Type     string `json:"type"` // recording
	*heading `json:",embed"`
	State    state `json:"state,omitzero"` // only in a list
}

type lineJSON struct {
	Type      string                `json:"type"` // line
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
	wasBlank   bool // the last line of the recording was
}

func newTextView(env *cli.Env) *textView {
	return &textView{printer: newPrinter(&env.Results, terminalSize(env.Stdout)), isJSON: env.JSON()}
}

func (v *textView) begin(h *heading) error {
	v.heading = h
	v.transcript = newTranscript(h.Columns, v.line)
	v.wasBlank = false
	err := v.printHeading()
	h.tellWhole(v.transcript)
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
		// a program that draws a whole screen leaves dozens of blank lines
		isBlank := v.heading.Columns > 0 && l.stream == output && strings.Trim(l.Text, " ") == ""
		if !isBlank || !v.wasBlank {
			v.print(l.margin(), l.Text)
		}
		v.wasBlank = isBlank
		return
	}
	// valid text encodes, and the next Flush returns an error of writing
	_ = v.term.JSON(lineJSON{"line", v.heading.Recording, v.heading.timeOf(l.at), l.stream, l.Gone, strings.ToValidUTF8(l.Text, "\ufffd")})
}

func (v *textView) event(_ context.Context, e recording.Event) error {
	v.transcript.event(e)
	if e.Kind == recording.KindEnd && !v.isJSON {
		v.transcript.flush()
		v.print(ownLine, endingOf(e)+", at "+v.heading.timeOf(e.At).String())
	}
	_, err := v.out.Write(nil) // that of an earlier write
	return err
}

// breaks reports whether what comes after a remark does not continue what came before it.
func breaks(r verify.Remark) bool {
	return r.Kind == verify.Missing || r.Kind == verify.Gap || r.Kind == verify.Expired || r.Kind == verify.Unreadable
}

func (v *textView) remark(r verify.Remark) error {
	if breaks(r) || r.Kind == verify.Running || r.Kind == verify.Cut {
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
