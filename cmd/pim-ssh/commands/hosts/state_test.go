package hosts

import (
	"io"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/broker/statement"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/hostview"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestHostListMarksModeOfOfflineHostAsLastReported(t *testing.T) {
	const reported = statement.Time(1_800_000_000)
	list := func(columns int, isFresh bool) string {
		var out strings.Builder
		env := &cli.Env{Now: reported.Add(3 * statement.Day).Std, Term: term.New(&out, io.Discard, term.Options{Columns: columns})}
		printTable(&cli.Connection{Env: env}, []hostview.Host{{Name: "db1", Labels: map[string]string{"tier": "db"}, Mode: statement.Enforcing,
			ReportedAt: reported, LastSeen: reported, Fresh: isFresh, Refusals: []hoststate.Finding{hoststate.Silent("")}}})
		return out.String()
	}
	if table := list(80, false); !strings.Contains(table, "enforcing as last reported 3d ago") {
		t.Errorf("a silent host:\n%s", table)
	}
	if table := list(80, true); strings.Contains(table, "last reported") {
		t.Errorf("a connected host:\n%s", table)
	}
	if table := list(0, false); strings.Contains(table, "last reported") {
		t.Errorf("the column that scripts read has changed:\n%s", table)
	}
}
