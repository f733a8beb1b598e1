package auditlog

import (
	"slices"
	"testing"

	"pim-ssh/broker/rules/summary"
)

func TestMultipleCommandsAreNumberedInGrantCSV(t *testing.T) {
	a := &summary.Access{Commands: []summary.Command{{Line: "/bin/cat /etc/shadow"}, {Line: "/bin/cat /etc/shadow"}}}
	if got := a.Ran(); got != "/bin/cat /etc/shadow" {
		t.Error(got)
	}
	a.Commands = append(a.Commands, summary.Command{Line: "/bin/nc db1 80"})
	if got := a.CSV()[slices.Index(summary.AccessCSVHeader(), "commands")]; got != "(1) /bin/cat /etc/shadow (2) /bin/nc db1 80" {
		t.Error(got)
	}
}
