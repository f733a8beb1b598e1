package notify

import (
	"testing"

	"pim-ssh/broker/api"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

func newArchivableExport(t *testing.T) *testExport {
	q := newTestExport(t, SIEMExport{}, 0)
	founding := q.log.Events[0].(*event.PolicyAdopted)
	founding.Rules = event.Rules
	founding.Founding = 1
	return q
}

// archive fills the log to one bundle, and drops those events although the SIEM export has not sent them yet.
func (q *testExport) archive() {
	t := q.t
	for len(q.log.Events) < statement.ArchiveStep {
		q.log.Report("db1", statement.Report{What: statement.SessionRefused})
	}
	leaves, _, _ := q.leaves.Follow(q.log).Events(0, statement.ArchiveStep)
	if err := q.History.CatchUp(t.Context()); err != nil {
		t.Fatal(err)
	}
	if q.Needs(statement.ArchiveStep) == nil {
		t.Error("Needs allows dropping events that the export has not sent")
	}
	q.leaves.Drop(logtest.CarryoverAfter(t, nil, leaves))
}

func TestEventsArchivedBeforeTheyAreSentAreCountedAsLost(t *testing.T) {
	q := newArchivableExport(t)
	sent := q.drain().Events
	q.archive()
	q.request("after the drop")
	var end api.Delivery
	for range 2 { // the loss counts once
		end = q.drain()
	}
	if end.Lost != statement.ArchiveStep-sent || end.Events != uint64(len(q.log.Events)) || q.find("256").Person != "alice" {
		t.Errorf("after %d events that were sent: %+v", sent, end)
	}
	if err := q.Needs(statement.ArchiveStep); err != nil {
		t.Error(err)
	}
}
