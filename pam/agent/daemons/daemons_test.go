package daemons

import (
	"testing"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/system"
)

func TestDaemonsAreTheOrphansOfASession(t *testing.T) {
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
	f.Add("; earlier", "reports follow")
	f.Fuzz(func(t *testing.T, first, second string) {
		const longest = 15 // the kernel's limit
		names := Names([]system.Stat{{Name: first[:min(len(first), longest)]}, {Name: second[:min(len(second), longest)]}})
		end := statement.Report{What: statement.GrantEnded, Why: statement.WhyEnded("revoked", []string{names})}
		if err := statement.CheckText(end.Why, statement.MaxReason); err != nil || end.IsAhead() || statement.NotesOnEnd(end) != names {
			t.Errorf("%q: %v", end.Why, err)
		}
	})
}
