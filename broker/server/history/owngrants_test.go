package history

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/statement"
)

// Messages and feeds get their rows from here.
func TestReportIsAttributedToUserOnlyIfGrantCoversHost(t *testing.T) {
	log := brokertest.New(t, nil).NewLog(brokertest.Now())
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	for _, host := range []statement.HostName{"db1", "web1"} {
		log.Report(host, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
	}
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	last := uint64(len(log.Events) - 1)
	rows, err := h.Rows(Position{Events: last - 1, Alerts: 99})
	must(t, err)
	if len(rows) != 2 || rows[0].Person != "alice" || rows[1].Person != "" || rows[1].Request != "" {
		t.Errorf("%+v", rows)
	}
	if found := h.EventsOf("alice", last-1, 9); len(found) != 1 {
		t.Errorf("alice's events: %v", found)
	}
}

// A host is often installed anew after an incident, and before somebody reviews the grant.
func TestReportsStayWithTheirGrantWhenTheHostIsEnrolledAnew(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(brokertest.Now())
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	ran := statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"}
	before := uint64(len(log.Events))
	log.Report("db1", ran)
	log.Add(&event.HostEnrolled{Host: "db1", Proof: d.Enrolment("db1", "db", brokertest.Key(t))})
	log.Report("db1", ran)
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	for index, want := range map[uint64]statement.Person{before: "alice", before + 2: ""} {
		if row, err := h.row(index); err != nil || row.Person != want {
			t.Errorf("event %d is about %q, want %q: %v", index, row.Person, want, err)
		}
	}
}

// A host that was cut off reports weeks later, and a SIEM that was down reads weeks later.
func TestReportsArrivingWeeksLateAreStillAttributedToUser(t *testing.T) {
	log := brokertest.New(t, nil).NewLog(brokertest.Now())
	g := log.AddRequest("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	log.Add(&event.GrantLapsed{Grant: g.ID})
	log.Report("db1", statement.Report{What: statement.HostEntered, Session: "e-1", Items: []string{"custodian: c1: SHA256:x"}})
	log.Now = log.Now.Add(30 * statement.Day)
	late := uint64(len(log.Events))
	log.Report("db1", statement.Report{What: statement.HostLeft, Session: "e-1"})
	for _, host := range []statement.HostName{"db1", "web1"} {
		log.Report(host, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
	}
	h := New(new(logtest.Leaves).Follow(log), ignore)
	must(t, h.CatchUp(t.Context()))
	if _, known := h.Request(g.Stem.Request()); known {
		t.Fatal("the detector still has the request")
	}
	for i, want := range []statement.Person{"c1", "alice", ""} {
		if row, err := h.row(late + uint64(i)); err != nil || row.Person != want {
			t.Errorf("%s is about %q, want %q: %v", row.What, row.Person, want, err)
		}
	}
}
