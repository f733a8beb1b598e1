package summary_test

import (
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestChangeDuringOverlappingGrantsIsShownWithUnknownAuthor(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(brokertest.Now())
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	log.Report("db1", statement.Report{What: statement.ResidueFound, Grant: string(g.ID),
		Items: []string{"planted: /x: setuid", "beside: g-other: open in the same time"}})

	follower := summary.NewFollower(d.Chain)
	sum := summary.NewAccesses(summary.Question{})
	var row summary.Event
	for _, e := range log.Events {
		row, _ = follower.Row(e)
		sum.Add(e, row)
	}
	a := sum.Answer(follower, log.Now)[0]

	const want = ": added: /x: setuid; the author is unknown, because other grants were open: g-other"
	for _, shown := range []string{summary.ShownWhat(row), a.NotesCSV()[1]} {
		if !strings.Contains(shown, want) {
			t.Errorf("want %q in %q", want, shown)
		}
	}
	if a.Residue[0] != "db1: planted: /x: setuid" {
		t.Errorf("the released JSON value has changed to %q", a.Residue[0])
	}
}
