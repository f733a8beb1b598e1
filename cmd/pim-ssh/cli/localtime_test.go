package cli

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/cmd/pim-ssh/term"
)

func TestTimesAreLocalOnATerminalAndUTCInAPipe(t *testing.T) {
	now := time.Date(2027, 1, 4, 23, 0, 0, 0, time.FixedZone("CET", 3600))
	for columns, want := range map[int][]string{
		80: {"23:57 CET (57m left)", "22:59 CET (5s ago)", "2027-01-05 01:00 CET", "never"},
		0:  {"2027-01-04T22:57:20Z (in 57m20s)", "2027-01-04T21:59:55Z (5s ago)", "2027-01-05T00:00:00Z", "never"},
	} {
		env := &Env{Now: func() time.Time { return now }, Term: term.New(io.Discard, io.Discard, term.Options{Columns: columns})}
		at := env.Clock()
		got := []string{env.Until(at.Add(57*60 + 20)), env.Time(at.Add(-5)), env.Instant(at.Add(7200)), env.Time(0)}
		if !slices.Equal(got, want) {
			t.Errorf("%d columns: got %q, want %q", columns, got, want)
		}
	}
}

func TestTerminalMessagesUseLocalTimeExceptInCommandsAndQuotes(t *testing.T) {
	const at = "2027-01-04T22:57:20Z"
	now := time.Date(2027, 1, 4, 23, 0, 0, 0, time.FixedZone("CET", 3600))
	for before, want := range map[string]string{"until ": "23:57 CET", "  try: write ": at, "run it with --since ": at,
		`invalid: "x`: at, "/bin/date -d ": at, "│ since ": at} {
		for columns, want := range map[int]string{80: want, 0: at} {
			var screen strings.Builder
			env := &Env{Now: func() time.Time { return now }, Term: term.New(io.Discard, &screen, term.Options{MessageColumns: columns})}
			env.Term.LocalTimes = env.localTimes
			env.Term.Warn("%s", before+at)
			if screen.String() != before+want+"\n" {
				t.Errorf("%d columns: got %q, want %q", columns, &screen, before+want)
			}
		}
	}
}
