package program

import (
	"bytes"
	"context"
	"log/slog"
	"testing"
)

// The text of a line must not change its priority.
func TestJournalPriorityComesFromLogLevelNotMessageText(t *testing.T) {
	for sentence, c := range map[string]struct {
		level slog.Level
		text  string
		want  string
	}{
		"an alert":     {slog.LevelError + 4, "look", "<1>level=ALERT msg=look\n"},
		"an error":     {slog.LevelError, "look", "<3>level=ERROR msg=look\n"},
		"a warning":    {slog.LevelWarn, "look", "<4>level=WARN msg=look\n"},
		"a plain line": {slog.LevelInfo, "look", "level=INFO msg=look\n"},
		"a line that would be louder": {slog.LevelInfo, "a\n<0>level=ALERT look",
			"level=INFO msg=\"a\\n<0>level=ALERT look\"\n"},
	} {
		t.Run(sentence, func(t *testing.T) {
			var out bytes.Buffer
			logTo(prioritized{&out}).Log(context.Background(), c.level, c.text)
			if out.String() != c.want {
				t.Errorf("%q, want %q", out.String(), c.want)
			}
		})
	}
}

// The logs of package cluster and raft have a time before the level.
func TestJournalPriorityIsParsedFromTimestampedLines(t *testing.T) {
	for line, want := range map[string]string{
		"time=2026-12-18T16:52:14.000Z level=ERROR msg=CLOCK\n":      "<3>",
		"2026-12-18T16:52:14.000Z [WARN]  raft: heartbeat timeout\n": "<4>",
		"2026-12-18T16:52:14.000Z [INFO]  raft: [WARN] \n":           "",
		"level=INFO msg=x why=level=ERROR x\n":                       "",
		"level=INFO\n":                                               "",
		"\n":                                                         "",
	} {
		var out bytes.Buffer
		if n, err := (prioritized{&out}).Write([]byte(line)); n != len(line) || err != nil || out.String() != want+
			line {
			t.Errorf("%q: %d, %v", out.String(), n, err)
		}
	}
}
