package reader

import (
	"slices"
	"testing"

	"pim-ssh/broker/protocol/verdict"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func TestGrantsWithManySudoRunsAreSplitIntoVerificationBatches(t *testing.T) {
	grant := &summary.Access{Kind: summary.ByGrant, SudoRuns: groupReports / 5}
	var sizes []int
	for _, group := range groupsOf([]*summary.Access{grant, {Kind: summary.ByGap}, grant, grant}, groupReports) {
		sizes = append(sizes, len(group))
	}
	if !slices.Equal(sizes, []int{2, 1, 1}) {
		t.Errorf("the groups have %v accesses", sizes)
	}
}

func TestQueryThatOmitsCommandTextsStillCountsSudoRuns(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	h.work("db1", h.open("alice", "db1"))
	g := must(h.answer(t, Selection{NoCommands: true}, h.serveAll(t, h.Events))).Grants[0]
	if g.SudoRuns != 1 || g.Commands != nil {
		t.Errorf("%d runs, with the commands %v", g.SudoRuns, g.Commands)
	}
}

func TestReportLostDuringExtensionMakesOriginalGrantIncompleteAcrossBatches(t *testing.T) {
	h := newSignedHistory(t, 1, 1)
	first := h.open("alice", "db1")
	h.work("db1", first)
	extension := h.openAfter(first, "alice", "db1")
	h.Now = first.Until + hour/2
	daily := statement.Report{What: statement.HostPrivileges, Service: "pim-hostd"}
	h.report("db1", 0, daily)
	h.report("db1", 1, daily) // the lost report may be about a session of the first grant
	h.end(extension)
	got := must(h.answer(t, Selection{groupReports: 1}, h.serveAll(t, h.Events))).Grants[0]
	if got.Verdict.State != verdict.Incomplete {
		t.Errorf("got %+v", got.Verdict)
	}
}
