package fsm

import (
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/statement"
)

func TestReportsOfRecordingHashesAreRefusedUnderOldRules(t *testing.T) {
	recorded := statement.Report{What: statement.SessionRecorded, Service: "sshd", Account: "root", Session: "s-1",
		Anchor: &statement.Anchor{ID: statement.RecordingID(strings.Repeat("a", 26)), Pieces: 1, Newest: statement.Hash{1}}}
	dep := newDeploymentUnder(t, 4)
	for _, next := range []int{5, 6} {
		if d, err := dep.file(dep.signReport("db1", recorded)); broker.KindOf(err) != broker.Invalid || len(d.Events) > 0 {
			t.Errorf("under rules %d: %v, %v", next-1, kinds(d.Events), err)
		}
		dep.accept(dep.signRulesRaise("dave", next))
	}
	d, err := dep.file(dep.signReport("db1", recorded))
	if err != nil || !slices.Equal(kinds(d.Events), []broker.EventKind{"HostReported"}) {
		t.Errorf("under rules 6: %v, %v", kinds(d.Events), err)
	}
}
