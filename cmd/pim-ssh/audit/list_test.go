package audit

import (
	"bytes"
	"strings"
	"testing"

	"pim-ssh/broker/audit/tiles"
	"pim-ssh/broker/audit/verifylog"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/event"
	"pim-ssh/broker/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestALongListIsPrintedWhileItIsRead(t *testing.T) {
	var out bytes.Buffer
	list, e := listing{env: &cli.Env{Term: term.New(&out, &out, term.Options{})}}, &event.GrantLapsed{}
	for index := range uint64(alignedRows + 1) {
		if err := list.add(verifylog.Event{Index: index, Event: e, Unsound: index >= alignedRows-2}, summary.Event{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(list.waiting) != 1 {
		t.Errorf("%d rows are in memory", len(list.waiting))
	}
	list.flush(tiles.NoIndex)
	for text, want := range map[string]int{"\n": alignedRows + 2, "EVENT": 1, "!": 3} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q %d times, want %d", text, got, want)
		}
	}
}

func TestShowKeepsOnlyTheEventsOfItsRequest(t *testing.T) {
	d := brokertest.New(t, nil)
	story := d.NewLog(day(0))
	story.Open(story.Ask("erin", "db-admin", "db1", "", "other work"), "bob")
	first := len(story.Events)
	g := story.Ask("alice", "db-admin", "db1", "", "planned work")
	story.Open(g, "bob")
	log, f := eventLog{}, summary.NewFollower(d.Chain)
	for _, e := range story.Events {
		log.addIfAbout(string(g.ID)[:10], f, verifylog.Event{Index: e.Head().Index, Event: e})
	}
	if want := len(story.Events) - first; len(log.events) != want || log.events[want-1].row.Person != "alice" {
		t.Errorf("got %+v, want the %d events of alice", log.events, want)
	}
}
