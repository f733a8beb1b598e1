package playback

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/auditlog"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/playback/screen"
	"pim-ssh/cmd/pim-ssh/term"
)

// Limits of a Page. They bound the memory of this program and of the browser, whatever the recording's size.
const (
	maxFrameBytes = 4 << 20
	maxLines      = 1000
	maxLineBytes  = 512 << 10
	maxRecordings = 1000
	frameStep     = 50 * time.Millisecond // the shortest time between two frames
)

// Excerpt says which of a grant's recordings to show in the web UI, and which part of it.
type Excerpt struct {
	Identities []age.Identity
	Recording  statement.RecordingID // if empty, all recordings are listed and none is decrypted
	From       time.Duration         // offset of the first frame in the recording
	Search     string                // keep only the lines that have this text
	SkipLines  int
}

// Page is an excerpt of a recording, for the web UI. Its verdict comes from verifying the same bytes that the excerpt
// was built from. Treat all its strings as untrusted, even though Frames and Lines contain only visible runes.
type Page struct {
	Verdict    Verdict
	Recordings []Listed // the selected recordings, up to maxRecordings of them
	Unlisted   int

	Frames   []Frame       // none for a recording without a terminal
	NextFrom time.Duration // value of Excerpt.From that fetches the next frames; 0 if there are no more
	Length   time.Duration

	Lines    []Line
	AllLines int // number of lines that match the search, including those not in Lines
}

// Listed describes one recording in a list.
type Listed struct {
	ID           statement.RecordingID
	Host         statement.HostName
	Person       string
	Session      string
	Account      statement.Account
	Began, Until statement.Time
	What, State  string
	Verdict      verdict.State
	Grant        string // ID of the grant or break-glass session
}

func (h *heading) listed(s state) Listed {
	return Listed{h.Recording, h.Host, h.Person, h.Session, h.Account, h.Began, h.Until, h.what(), string(s), auditlog.ShownState(h.Verdict), h.Grant}
}

// Frame holds the terminal rows that changed since the previous frame.
type Frame struct {
	At      int64                 `json:"at"` // milliseconds
	Rows    int                   `json:"rows"`
	Changed map[int][]screen.Span `json:"changed"`
	Remark  string                `json:"remark,omitzero"`
}

// Line is one line of a recording's transcript.
type Line struct {
	At     time.Duration
	Margin string // the prefix that --text prints, without its trailing space
	Text   string
}

// ReadPage verifies the recordings of one grant or break-glass session, and returns the part that e asks for. s selects the
// grant or session, and the caller must have opened it.
func ReadPage(ctx context.Context, s *reader.Selection, e Excerpt) (*Page, error) {
	if e.Search != "" {
		if err := checkSearch(e.Search); err != nil {
			return nil, err
		}
	}
	recordings, accesses, err := find(ctx, s)
	if err != nil {
		return nil, err
	}

	show, v := newPageShow(e)
	show.options.question.ID = s.ID
	if err := show.all(ctx, recordings, accesses); err != nil {
		return nil, err
	}
	v.Verdict = show.finalVerdict()
	return &v.Page, nil
}

// newPageShow returns a Show that fills in a Page instead of printing, so it needs no terminal.
func newPageShow(e Excerpt) (*Show, *pageView) {
	v := &pageView{want: e}
	show := NewShow(&cli.Env{}, Options{List: true, Recording: string(e.Recording)})
	show.view = v
	if e.Recording != "" {
		show.options.Identities = e.Identities
	}
	return show, v
}

// pageView fills a Page.
type pageView struct {
	Page
	want Excerpt

	heading    *heading
	transcript *transcript
	matcher    matcher
	wasBlank   bool
	lineBytes  int

	// buffer emulates the recorded terminal. It is nil if the session had no terminal, or once the frames have reached
	// maxFrameBytes.
	buffer     *screen.Buffer
	shown      [][]screen.Span
	changedAt  time.Duration // time of the first change that is not yet in a frame
	isChanged  bool
	frameBytes int
}

var errTwoRecordings = errors.New("more than one recording has this id: pim-ssh audit play shows them all")

func (v *pageView) begin(h *heading) error {
	if v.want.Recording != "" && v.heading != nil {
		return errTwoRecordings
	}
	v.heading = h
	v.transcript = newTranscript(h.Columns, v.line)
	v.matcher = newMatcher(v.want.Search)
	if h.Columns > 0 {
		v.buffer = screen.NewBuffer(h.Columns, cmp.Or(h.Rows, 24))
	}
	h.noteFullCommand(v.transcript)
	return nil
}

func (v *pageView) event(_ context.Context, e recording.Event) error {
	at := max(v.Length, e.At)
	// Output that arrives within frameStep is normally merged into one frame. As an exception, always end a frame at
	// the requested start time, so that it shows the screen exactly as it was then.
	from := v.want.From.Milliseconds()
	if v.isChanged && at.Milliseconds() > from && (at-v.changedAt >= frameStep || v.Length.Milliseconds() <= from) {
		v.addFrame("")
	}

	v.Length = at
	v.transcript.event(e)
	if e.Kind == recording.KindEnd {
		v.transcript.flush()
		v.addMessage(endingOf(e))
	}

	if v.buffer == nil {
		return nil
	}
	if e.Kind == recording.KindOutput {
		v.buffer.Take(e.Data)
	} else if e.Kind != recording.KindResize {
		return nil
	} else if columns, rows, isSize := sizeOf(e); isSize {
		v.buffer.Resize(columns, rows)
	}

	if !v.isChanged {
		v.isChanged = true
		v.changedAt = at
	}
	return nil
}

func (v *pageView) addFrame(remark string) {
	v.isChanged = false
	if v.buffer == nil {
		return
	}
	at := max(v.Length, v.want.From)
	if v.frameBytes > maxFrameBytes && at > v.want.From {
		v.NextFrom = at
		v.buffer = nil
		return
	}

	rows := v.buffer.Rows()
	f := Frame{At: at.Milliseconds(), Rows: len(rows), Changed: map[int][]screen.Span{}, Remark: remark}
	for y, spans := range rows {
		if y < len(v.shown) && slices.Equal(spans, v.shown[y]) {
			continue
		}
		f.Changed[y] = spans
		v.frameBytes += spanBytes
		for _, s := range spans {
			v.frameBytes += spanBytes + len(s.Text) + len(s.Classes)
		}
	}

	if len(f.Changed) > 0 || len(rows) != len(v.shown) || remark != "" {
		v.Frames = append(v.Frames, f)
		v.shown = rows
		v.frameBytes += frameBytes + len(remark)
	}
}

// The estimated overhead in bytes of each span or row, and of each frame. It is added to the length of the text when
// checking a Page against its size limit.
const (
	spanBytes  = 32
	frameBytes = 128
)

func (v *pageView) remark(r accesscheck.Remark) error {
	if breaks(r) || r.Kind == accesscheck.Running || r.Kind == accesscheck.Cut {
		v.transcript.flush()
	}
	text := labelOf(r) + ": " + r.Text
	v.addMessage(text)
	if v.Length >= v.want.From && v.frameBytes <= 2*maxFrameBytes {
		v.addFrame(visible(text))
	}
	if breaks(r) && v.buffer != nil {
		v.buffer.Clear()
	}
	return nil
}

func (v *pageView) line(l line) {
	isBlank := v.heading.Columns > 0 && l.stream == output && strings.Trim(l.Text, " ") == ""
	isSkipped := isBlank && v.wasBlank
	v.wasBlank = isBlank
	if !isSkipped && (v.want.Search == "" || v.matcher.find(&l) >= 0) {
		v.addLine(l.at, l.margin(), l.Text)
	}
}

// addMessage adds a message from pim-ssh itself to the transcript, such as a remark about a gap. Search results leave these
// messages out, because the remarks are also shown with the verdict.
func (v *pageView) addMessage(text string) {
	if v.want.Search == "" {
		v.addLine(v.Length, ownLine, text)
	}
}

func (v *pageView) addLine(at time.Duration, margin, text string) {
	v.AllLines++
	if v.AllLines > v.want.SkipLines && len(v.Lines) < maxLines && v.lineBytes < maxLineBytes {
		text = visible(text)
		v.Lines = append(v.Lines, Line{max(at, 0), strings.TrimSpace(margin), text})
		v.lineBytes += len(text)
	}
}

// visible escapes unsafe characters for the web UI, as `pim-ssh audit play` does for a terminal. Unlike term.Escape, it
// turns tabs into spaces and leaves backslashes unchanged.
func visible(text string) string {
	return strings.ReplaceAll(term.Escape(strings.ReplaceAll(text, "\t", "    ")), `\\`, `\`)
}

func (v *pageView) end(s state) error {
	v.transcript.flush()
	if v.isChanged || len(v.Frames) == 0 {
		v.want.From = min(v.want.From, v.Length)
		v.addFrame("")
	}
	if len(v.Recordings) < maxRecordings {
		v.Recordings = append(v.Recordings, v.heading.listed(s))
	} else {
		v.Unlisted++
	}
	return nil
}

func (v *pageView) close() error { return nil }
