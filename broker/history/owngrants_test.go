package history

import (
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
)

// Messages and feeds get their rows from here.
func TestRowsNameThePersonOnlyForTheGrantsOwnHosts(t *testing.T) {
	log := brokertest.New(t, nil).NewLog(brokertest.Now())
	g := log.Ask("alice", "db-admin", "db1", "", "work")
	log.Open(g, "bob")
	for _, host := range []statement.HostName{"db1", "web1"} {
		log.Report(host, statement.Report{What: statement.CommandRan, Grant: string(g.ID), Command: "id"})
	}
	h := New(new(brokertest.Leaves).Follow(log), ignore)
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
