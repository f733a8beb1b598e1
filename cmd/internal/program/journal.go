package program

import (
	"bytes"
	"io"
	"log/slog"
	"os"

	sdjournal "github.com/coreos/go-systemd/v22/journal"
)

// alert is the log level for events that need immediate attention. It equals levelAlert in pam/report.
const alert = slog.LevelError + 4

// NewLog returns a logger that writes to standard error. If standard error is connected to the systemd journal, it
// sends entries directly to journald instead, with structured fields.
func NewLog() *slog.Logger { return NewHostLog(func() string { return "" }) }

// NewHostLog is NewLog for the agent. It adds the host's name to every journal entry.
func NewHostLog(name func() string) *slog.Logger {
	if is, _ := sdjournal.StderrIsJournalStream(); is {
		return slog.New(withFields{host: name})
	}
	return logTo(Stderr())
}

// Stderr returns standard error. Under systemd, it adds a priority prefix to each write, so callers must write whole
// lines, as slog and raft's logger do.
func Stderr() io.Writer {
	if os.Getenv("JOURNAL_STREAM") == "" {
		return os.Stderr
	}
	return prioritized{os.Stderr}
}

func logTo(w io.Writer) *slog.Logger {
	return slog.New(slog.NewTextHandler(w, &slog.HandlerOptions{ReplaceAttr: func(groups []string,
		a slog.Attr) slog.Attr {
		switch {
		case len(groups) > 0:
		case a.Key == slog.TimeKey:
			return slog.Attr{}
		case a.Key == slog.LevelKey && a.Value.Any() == alert:
			return slog.String(slog.LevelKey, "ALERT")
		}
		return a
	}}))
}

// priorities maps the level words of slog and raft to journald's prefixes.
var priorities = map[string]string{"level=ALERT": "<1>", "level=ERROR": "<3>", "[ERROR]": "<3>", "level=WARN": "<4>",
	"[WARN]": "<4>"}

// prioritized writes journald's priority prefix (sd-daemon(3)) before each line.
type prioritized struct{ w io.Writer }

// Write writes one log line from slog or raft. It looks for the level only in the first two words, because later words
// may be untrusted text.
func (p prioritized) Write(line []byte) (int, error) {
	for _, word := range bytes.SplitN(line, []byte(" "), 3)[:min(2, bytes.Count(line, []byte(" ")))] {
		if priority, known := priorities[string(word)]; known {
			_, err := p.w.Write(append([]byte(priority), line...))
			return len(line), err
		}
	}
	return p.w.Write(line)
}
