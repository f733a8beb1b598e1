package term

import (
	"io"
	"strings"
	"testing"
)

func grantsTable() Table {
	return Table{Header: []string{"ID", "ROLE", "STATE", "VERSION", "WHY"}, Optional: []string{"VERSION"}, Rows: [][]Cell{
		{{Text: "r-7k2mq4ab"}, {Text: "root", Tone: Danger}, {Text: "lapsed", OnTerminal: "expired"}, {Text: "0.4.0"},
			{Text: "INC-42 the replica lags behind the primary"}},
	}}
}

func printed(opt Options, tab Table) string {
	var out strings.Builder
	New(&out, io.Discard, opt).PrintTable(tab)
	return out.String()
}

func TestTableIsNarrowedToFitATerminalButNotWhenPiped(t *testing.T) {
	for columns, want := range map[int]string{
		0: "ID          ROLE  STATE   VERSION  WHY\n" +
			"r-7k2mq4ab  root  lapsed  0.4.0    INC-42 the replica lags behind the primary\n",
		100: "ID          ROLE  STATE    VERSION  WHY\n" +
			"r-7k2mq4ab  root  expired  0.4.0    INC-42 the replica lags behind the primary\n",
		45: "ID          ROLE  STATE    WHY\n" +
			"r-7k2mq4ab  root  expired  INC-42 the replic…\n",
	} {
		if got := printed(Options{Columns: columns}, grantsTable()); got != want {
			t.Errorf("%d columns:\n%s\nwant:\n%s", columns, got, want)
		}
	}
}

func TestAccentedAndWideNamesAreAlignedAndNotCut(t *testing.T) {
	for _, name := range []string{"Nguyễn", "Nguye\u0302\u0303n", "山田花"} {
		if got := Brief(name, 6); got != name {
			t.Errorf("%+q is cut to %+q in six columns", name, got)
		}
		tab := plainTable([]string{"USER", "ROLE"}, [][]string{{name, "root"}}, false)
		for _, columns := range []int{0, 12} {
			if got := printed(Options{Columns: columns}, tab); got != "USER    ROLE\n"+name+"  root\n" {
				t.Errorf("%+q at %d columns:\n%s", name, columns, got)
			}
		}
	}
}

func TestTableThatMustShowEverythingWrapsInsteadOfTruncating(t *testing.T) {
	tab := grantsTable()
	tab.Whole = true
	got := printed(Options{Columns: 45}, tab)
	if !strings.HasSuffix(strings.Join(strings.Fields(got), " "), tab.Rows[0][4].Text) {
		t.Errorf("the reason was cut:\n%s", got)
	}
	for line := range strings.SplitSeq(got, "\n") {
		if width(line) > 45 {
			t.Errorf("too wide: %s", line)
		}
	}
}

func TestTableEscapesCellTextButKeepsItsOwnColours(t *testing.T) {
	tab := grantsTable()
	tab.Rows[0][4].Text = "\x1b[2J\nforged row"
	got := printed(Options{Columns: 100, ColourResults: true}, tab)
	if !strings.Contains(got, "\x1b[1;31mroot\x1b[0m  expired") || !strings.Contains(got, `\x1b[2J\nforged row`) {
		t.Errorf("%q", got)
	}
	if plain := printed(Options{Columns: 100}, tab); strings.Contains(plain, "\x1b") {
		t.Errorf("without colour: %q", plain)
	}
}

func TestProgressBarIsShownOnlyOnATerminal(t *testing.T) {
	run := func(opt Options) string {
		var messages strings.Builder
		terminal := New(io.Discard, &messages, opt)
		p := terminal.Progress("verifying", 10)
		p.Add(20)
		terminal.Warn("a warning")
		p.Done()
		return messages.String()
	}
	if got := run(Options{ShowProgress: true}); !strings.Contains(got, "verifying") || !strings.Contains(got, " \ra warning\n") {
		t.Errorf("on a terminal: %q", got)
	}
	for _, opt := range []Options{{}, {ShowProgress: true, Quiet: true}} {
		if got := run(opt); got != "a warning\n" {
			t.Errorf("%+v: %q", opt, got)
		}
	}
}
