package daemons

import (
	"slices"
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

func TestOrphanedSessionProcessesAreClassifiedAsDaemons(t *testing.T) {
	all := Processes{}
	for i, p := range []system.Stat{
		{Name: "sshd", Parent: 1}, {Name: recorder, Parent: 10}, {Name: "bash", Parent: 11}, {Name: "make", Parent: 12},
		{Name: "adopted", Parent: 11}, {Name: "orphan", Parent: 1}, {Name: "worker", Parent: 15}, {Name: recorder, Parent: 1},
	} {
		p.PID = 10 + i
		all[p.PID] = p
	}
	if got := Names(all.Daemons(10)); got != "adopted, orphan" {
		t.Errorf("got %q", got)
	}
}

// A process chooses its name, and must not be able to spoil the report of its grant's end.
func FuzzNames(f *testing.F) {
	f.Add("\x1b[2J\n\xff", " \u202e ")
	f.Add(`"<\`, "\u2028")
	f.Fuzz(func(t *testing.T, first, second string) {
		notes := []string{"stopped: " + Names([]system.Stat{{Name: first}, {Name: second}})}
		if got := statement.NotesIn(statement.Report{Extra: statement.EndExtra(notes, false)}); !slices.Equal(got, notes) {
			t.Errorf("got %q, want %q", got, notes)
		}
		statement.NotesIn(statement.Report{Extra: statement.Extra(first)})
	})
}
