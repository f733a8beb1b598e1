package playback

import (
	"cmp"
	"context"
	"io"
	"os"
	"time"

	xterm "golang.org/x/term"

	"pim-ssh/broker/auditor/accesscheck"
	"pim-ssh/broker/lib/backoff"
	"pim-ssh/broker/protocol/recording"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/playback/screen"
	"pim-ssh/cmd/pim-ssh/term"
)

// frameTime is the minimum time between two redraws. The player adds up shorter pauses in the recording, and redraws
// and sleeps only once their sum reaches frameTime.
const frameTime = 20 * time.Millisecond

// player plays recordings with their original timing. It draws a terminal session on a screen, and prints any other
// session as lines.
type player struct {
	*textView
	to      io.Writer
	options Options
	pause   func(context.Context, time.Duration) error
	resized func(columns, rows int) error // called when the recorded terminal changes size
	restore func()

	screen *screen.Screen // nil for a recording without a terminal
	at     time.Duration  // time of the last event
	due    time.Duration  // sum of the pauses that were too short to sleep for
}

// newTerminalView falls back to text where standard output cannot move a cursor.
func newTerminalView(env *cli.Env, o Options) view {
	size := terminalSize(env.Stdout)
	if size == nil || env.Getenv("TERM") == "dumb" {
		return newTextView(env)
	}
	restore, err := allowSequences(env.Stdout)
	if err != nil {
		return newTextView(env)
	}
	return &player{textView: newTextView(env), to: &env.Results, options: o, pause: sleep,
		resized: func(int, int) error { return nil }, restore: restore}
}

// terminalSize returns a function that reports the terminal's current size, or nil if file is not a terminal.
func terminalSize(file *os.File) func() (columns, rows int) {
	if file == nil || !term.IsTerminal(file) {
		return nil
	}
	return func() (int, int) {
		columns, rows, _ := xterm.GetSize(int(file.Fd())) // a serial line has no size
		return cmp.Or(max(columns, 0), 80), cmp.Or(max(rows, 0), 24)
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	if !backoff.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}

func (p *player) begin(h *heading) error {
	p.screen = nil
	p.at = 0
	p.due = 0
	var err error
	if h.Columns > 0 {
		err = p.resize(h.Columns, cmp.Or(h.Rows, 24))
	}
	return cmp.Or(err, p.textView.begin(h), p.out.Flush())
}

func (p *player) resize(columns, rows int) error {
	if p.screen == nil {
		p.screen = screen.New(p.to, p.size)
	}
	p.screen.Resize(columns, rows)
	return p.resized(columns, rows)
}

func (p *player) event(ctx context.Context, e recording.Event) error {
	if err := p.wait(ctx, e.At); err != nil {
		return err
	}

	switch {
	case e.Kind == recording.KindResize:
		if columns, rows, isSize := sizeOf(e); isSize {
			return cmp.Or(p.out.Flush(), p.resize(columns, rows))
		}
		return nil
	case e.Kind == recording.KindOutput && p.screen != nil:
		p.screen.Take(e.Data)
		return nil
	case e.Kind == recording.KindBegin || e.Kind == recording.KindGap:
		return nil
	case p.screen == nil:
		return p.textView.event(ctx, e)
	}
	return cmp.Or(p.screen.Flush(), p.textView.event(ctx, e), p.out.Flush())
}

// wait draws the output so far, and pauses until the given time in the recording.
func (p *player) wait(ctx context.Context, at time.Duration) error {
	p.due += time.Duration(float64(min(max(at-p.at, 0), p.options.Idle)) / cmp.Or(p.options.Speed, 1))
	p.at = max(p.at, at)
	if p.due < frameTime {
		return nil
	}
	err := p.out.Flush()
	if p.screen != nil {
		err = cmp.Or(err, p.screen.Draw())
	}
	due := p.due
	p.due = 0
	return cmp.Or(err, p.pause(ctx, due))
}

// flush draws the screen for the last time, so that the next line appears below it.
func (p *player) flush() error {
	if p.screen == nil {
		return nil
	}
	return p.screen.Flush()
}

func (p *player) remark(r accesscheck.Remark) error { return cmp.Or(p.flush(), p.textView.remark(r)) }

func (p *player) end(s state) error { return cmp.Or(p.flush(), p.textView.end(s)) }

func (p *player) close() error {
	defer p.restore()
	return cmp.Or(p.flush(), p.textView.close())
}
