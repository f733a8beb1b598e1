package playback

import (
	"bytes"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/cmd/pim-ssh/playback/screen"
)

// stream says where a line comes from.
type stream string

const (
	output      stream = "output"
	errorOutput stream = "error"
	input       stream = "input"
	note        stream = "note" // extra information, such as details of a file transfer or the full text of a long command
)

// line is a line of a recording. Its text may be hostile.
type line struct {
	screen.Line
	stream stream
	at     time.Duration
}

func (l line) margin() string {
	switch {
	case l.Gone:
		return "~ "
	case l.stream == errorOutput:
		return "! "
	case l.stream == input:
		return "< "
	case l.stream == note:
		return "* "
	}
	return screen.Margin
}

// maxInput is the maximum length of a line of input, in bytes. Longer lines are split.
const maxInput = 16 << 10

// transcript turns the events of a recording into lines.
type transcript struct {
	take           func(line)
	at             time.Duration
	output, errors screen.Lines
	input          []byte
}

func newTranscript(columns int, take func(line)) *transcript {
	t := &transcript{take: take}
	t.output = screen.Lines{Columns: min(columns, screen.MaxColumns), Take: func(l screen.Line) { take(line{l, output, t.at}) }}
	t.errors = screen.Lines{Take: func(l screen.Line) { take(line{l, errorOutput, t.at}) }}
	return t
}

func (t *transcript) event(e recording.Event) {
	t.at = e.At
	switch e.Kind {
	case recording.KindOutput:
		t.output.Write(e.Data)
	case recording.KindError:
		t.errors.Write(e.Data)
	case recording.KindInput:
		t.addInput(e.Data)
	case recording.KindNote:
		t.take(line{screen.Line{Text: withFileNames(strings.TrimRight(string(e.Data), "\n"))}, note, t.at})
	case recording.KindResize:
		if columns, _, ok := sizeOf(e); ok {
			t.output.Columns = min(columns, screen.MaxColumns)
		}
	}
}

// addInput splits a command's piped input into lines, without interpreting control characters. The input may be a shell
// script, in which the shell would not interpret them either. Applying a backspace here, for example, could hide part
// of what ran.
func (t *transcript) addInput(data []byte) {
	for part := range bytes.Lines(data) {
		part, isWhole := bytes.CutSuffix(part, []byte("\n"))
		for t.input = append(t.input, part...); len(t.input) > maxInput; {
			cut := maxInput
			for cut > maxInput-utf8.UTFMax && !utf8.RuneStart(t.input[cut]) {
				cut--
			}
			t.takeInput(cut, true)
		}
		if isWhole {
			t.takeInput(len(t.input), false)
		}
	}
}

func (t *transcript) takeInput(n int, isBroken bool) {
	t.take(line{screen.Line{Text: string(t.input[:n]), Broken: isBroken}, input, t.at})
	t.input = append(t.input[:0], t.input[n:]...)
}

// flush emits any unfinished lines.
func (t *transcript) flush() {
	if len(t.input) > 0 {
		t.takeInput(len(t.input), false)
	}
	t.output.Flush()
	t.errors.Flush()
}

// octalBytes matches the bytes beyond ASCII, as sftp-server logs them. It matches an escaped backslash to skip it.
var octalBytes = text.LazyRegexp(`\\\\|(?:\\[23][0-7]{2})+`)

// withFileNames decodes the letters in the file names of a note.
func withFileNames(note string) string {
	return octalBytes().ReplaceAllStringFunc(note, func(escaped string) string {
		if decoded, _ := strconv.Unquote(`"` + escaped + `"`); decoded != `\` && utf8.ValidString(decoded) {
			return decoded
		}
		return escaped
	})
}
