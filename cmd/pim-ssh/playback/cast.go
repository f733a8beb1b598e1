package playback

import (
	"cmp"
	"context"
	"encoding/json/v2"
	"fmt"
	"io"
	"time"

	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/playback/screen"
)

// cast stands in for a terminal and writes asciicast v2. It receives the same sanitised output as a real terminal, so
// replaying the file is as safe as playing the recording directly.
type cast struct {
	out           io.Writer
	columns, rows int
	began         statement.Time
	hasHeader     bool
	at            time.Duration
}

type castHeader struct {
	Version   int   `json:"version"`
	Width     int   `json:"width"`
	Height    int   `json:"height"`
	Timestamp int64 `json:"timestamp,omitzero"`
}

// castView is a player that writes an asciicast file instead of drawing on a terminal.
type castView struct {
	*player
	cast *cast
}

func newCastView(out io.Writer, o Options) castView {
	c := &cast{out: out, columns: 80, rows: 24}
	text := &textView{printer: newPrinter(c, func() (int, int) { return c.columns, c.rows })}
	return castView{&player{textView: text, to: c, options: o, pause: c.pause, resized: c.grow, restore: func() {}}, c}
}

func (v castView) begin(h *heading) error {
	v.cast.began = cmp.Or(v.cast.began, h.Began)
	return v.player.begin(h)
}

// end finishes a recording and adds a short pause, so that the viewer can read the last screen.
func (v castView) end(s state) error {
	defer func() { v.cast.at += min(v.options.Idle, time.Second) }()
	return v.player.end(s)
}

func (v castView) close() error { return cmp.Or(v.player.close(), v.cast.writeHeader()) }

func (c *cast) pause(_ context.Context, d time.Duration) error {
	c.at += d
	return nil
}

// grow enlarges the terminal size in the asciicast file, if a recording of this size would not fit. It allows extra
// columns for the prefix of each line (screen.Margin), and an extra row for the cursor.
func (c *cast) grow(columns, rows int) error {
	columns = min(columns, screen.MaxColumns) + len(screen.Margin)
	rows = min(rows, screen.MaxRows) + 1
	if columns <= c.columns && rows <= c.rows {
		return nil
	}
	c.columns = max(c.columns, columns)
	c.rows = max(c.rows, rows)
	if !c.hasHeader {
		return nil
	}
	return c.writeEvent("r", fmt.Sprintf("%dx%d", c.columns, c.rows))
}

func (c *cast) writeHeader() error {
	if c.hasHeader {
		return nil
	}
	c.hasHeader = true
	header, err := json.Marshal(castHeader{2, c.columns, c.rows, int64(c.began)})
	if err == nil {
		_, err = c.out.Write(append(header, '\n'))
	}
	return err
}

// Write adds data to the cast as one output event. data must not begin or end in the middle of a rune.
func (c *cast) Write(data []byte) (int, error) {
	return len(data), cmp.Or(c.writeHeader(), c.writeEvent("o", string(data)))
}

func (c *cast) writeEvent(kind, data string) error {
	quoted, err := json.Marshal(data)
	if err == nil {
		_, err = fmt.Fprintf(c.out, "[%.3f, %q, %s]\n", c.at.Seconds(), kind, quoted)
	}
	return err
}
