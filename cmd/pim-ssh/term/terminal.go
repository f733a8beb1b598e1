package term

import (
	"encoding/json/v2"
	"fmt"
	"io"
	"reflect"
	"runtime"
	"strings"
	"sync/atomic"
)

// Options say how a Terminal prints and asks.
type Options struct {
	Quiet   bool // suppress Info messages, and print only results, warnings and prompts
	Verbose bool // show details on a terminal too
	NoInput bool // never prompt; every prompt returns ErrNoInput
	Colour  bool // messages and questions may have colour

	Columns        int  // the width of stdout, or 0 for a pipe, which gets a fixed layout for scripts
	MessageColumns int  // the width of stderr, or 0 for a pipe
	ColourResults  bool // results may have colour
	ShowProgress   bool // stderr is a terminal that can redraw a line

	WrapResults, WrapMessages int // the widths at which text wraps on stdout and on stderr
}

// Terminal prints a command's output and prompts for input. Its printing methods escape every argument. Only the format
// strings, which are constants, may contain line breaks.
type Terminal struct {
	// Rewrite is applied to what Info and Warn print. Results stay exactly as they are.
	Rewrite func(string) string
	// LocalTimes converts the timestamps in a line to local time. It is applied to the messages and cards that go to a
	// terminal, but not to a card's commands or to its text that a user wrote.
	LocalTimes func(string) string

	out, messages io.Writer
	opt           Options
	progress      atomic.Pointer[Progress] // the progress line that is on screen, if any
}

// New returns a terminal that writes results to out and everything else to messages.
func New(out, messages io.Writer, opt Options) *Terminal {
	return &Terminal{Rewrite: strings.Clone, LocalTimes: strings.Clone, out: out, messages: messages, opt: opt}
}

// Strong and Bad highlight an argument of Result, Info or Warn. Strong is bold, and Bad is red, for failures.
type (
	Strong string
	Bad    string
)

// Result writes a command's result to stdout. With the format "%s" the line is never wrapped.
func (t *Terminal) Result(format string, args ...any) {
	line := t.line(t.opt.ColourResults, format, args)
	if format != "%s" {
		line = wrapMessage(format, line, t.opt.WrapResults)
	}
	t.print(t.out, line)
}

// Value prints a bare ID to stdout, for scripts to capture. If stdout is a terminal, it prints nothing, unless --quiet
// or --verbose is set.
func (t *Terminal) Value(id any) {
	if t.opt.Quiet || !t.ShortResults() {
		t.Result("%s", id)
	}
}

// Columns returns the width of stdout, or 0 if it is not a terminal.
func (t *Terminal) Columns() int { return t.opt.Columns }

// Info writes a message to stderr; --quiet silences it.
func (t *Terminal) Info(format string, args ...any) {
	if !t.opt.Quiet {
		t.Warn(format, args...)
	}
}

// Short reports whether messages leave out details: on a terminal, without --verbose.
func (t *Terminal) Short() bool { return t.opt.MessageColumns > 0 && !t.opt.Verbose }

// ShortResults reports whether results leave out details, as they do if stdout is a terminal and --verbose is not set.
func (t *Terminal) ShortResults() bool { return t.opt.Columns > 0 && !t.opt.Verbose }

// Detail is like Info, but a terminal shows the message only with --verbose.
func (t *Terminal) Detail(format string, args ...any) {
	if !t.Short() {
		t.Info(format, args...)
	}
}

// Warn writes a message to stderr, even with --quiet.
func (t *Terminal) Warn(format string, args ...any) {
	line := t.Rewrite(t.line(t.opt.Colour, format, args))
	if t.opt.MessageColumns > 0 { // stdout may be something else, as it is when ssh runs us
		line = t.LocalTimes(line)
	}
	t.print(t.messages, wrapMessage(format, line, t.opt.WrapMessages))
}

// Bytes writes text to stdout for another program to read, such as known_hosts lines, a certificate or YAML. It keeps
// line breaks, tabs and backslashes, but escapes all other characters that are unsafe on a terminal.
func (t *Terminal) Bytes(text []byte) {
	t.clearProgress()
	for line := range strings.Lines(string(text)) {
		whole, broken := strings.CutSuffix(line, "\n")
		fields := strings.Split(whole, "\t")
		for i, field := range fields {
			fields[i] = Exact(field)
		}
		io.WriteString(t.out, strings.Join(fields, "\t"))
		if broken {
			io.WriteString(t.out, "\n")
		}
	}
}

// escapeMessage escapes the text of messages and prompts. It is like Escape, but does not double backslashes on
// Windows, so that file paths stay readable.
func escapeMessage(text string) string {
	if runtime.GOOS == "windows" {
		return Exact(text)
	}
	return Escape(text)
}

// Exact is like Escape, but leaves backslashes single, so that a command reads as it was written.
func Exact(text string) string {
	parts := strings.Split(text, `\`)
	for i, part := range parts {
		parts[i] = Escape(part)
	}
	return strings.Join(parts, `\`)
}

// JSON writes v to stdout as one line of JSON. Control characters and invisible characters are escaped, so the line is
// safe to show on a terminal.
func (t *Terminal) JSON(v any) error {
	encoded, err := json.Marshal(v, json.Deterministic(true))
	if err != nil {
		return fmt.Errorf("encoding the result: %w", err)
	}
	t.clearProgress()
	_, err = t.out.Write(append(escapeJSON(encoded), '\n'))
	return err
}

// JSONLines writes each item to stdout as one line of JSON.
func (t *Terminal) JSONLines[T any](items []T) error {
	for _, item := range items {
		if err := t.JSON(item); err != nil {
			return err
		}
	}
	return nil
}

// maxWarned is the maximum number of lines that WarnSome lists. The rest are summarised as "and N more".
const maxWarned = 10

// WarnEach prints each line as a warning.
func (t *Terminal) WarnEach(lines []string) {
	for _, line := range lines {
		t.Warn("%s", line)
	}
}

// WarnSome prints up to maxWarned lines, indented. If there are more, it prints their number, followed by the "all"
// argument, which should be a command that lists them all.
func (t *Terminal) WarnSome(lines []string, all string) {
	for _, line := range lines[:min(len(lines), maxWarned)] {
		t.Warn("  %s", line)
	}
	if len(lines) > maxWarned {
		t.Warn("  and %d more: %s", len(lines)-maxWarned, all)
	}
}

func (t *Terminal) line(colour bool, format string, args []any) string {
	safe := make([]any, len(args))
	for i, arg := range args {
		safe[i] = t.clean(arg, colour)
	}
	return strings.TrimSuffix(fmt.Sprintf(format, safe...), "\n") + "\n"
}

// print writes text that is already escaped.
func (t *Terminal) print(w io.Writer, safe string) {
	t.clearProgress()
	io.WriteString(w, safe)
}

// clean returns arg as escaped text. Numbers and booleans are returned unchanged.
func (t *Terminal) clean(arg any, colour bool) any {
	switch arg := arg.(type) {
	case Strong:
		return Bold.paint(escapeMessage(string(arg)), colour)
	case Bad:
		return Danger.paint(escapeMessage(string(arg)), colour)
	case Cell:
		return arg.Tone.paint(escapeMessage(t.textOf(arg)), colour)
	case nil:
		return ""
	case error:
		return escapeMessage(arg.Error())
	case fmt.Stringer:
		return escapeMessage(arg.String())
	}

	switch v := reflect.ValueOf(arg); v.Kind() {
	case reflect.Bool, reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64,
		reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Float32, reflect.Float64:
		return arg
	case reflect.String:
		return escapeMessage(v.String())
	default:
		return escapeMessage(fmt.Sprint(arg))
	}
}
