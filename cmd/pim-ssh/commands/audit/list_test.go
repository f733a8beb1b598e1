package audit

import (
	"bytes"
	"strings"
	"testing"

	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-ssh/cli"
	"pim-ssh/cmd/pim-ssh/term"
)

func TestALongListIsPrintedWhileItIsRead(t *testing.T) {
	var out bytes.Buffer
	list := listing{env: &cli.Env{Term: term.New(&out, &out, term.Options{})}}
	e := &event.GrantLapsed{}
	for index := range uint64(alignedRows + 1) {
		if err := list.add(reader.Event{Index: index, Event: e, Failed: index >= alignedRows-2}, summary.Event{}); err != nil {
			t.Fatal(err)
		}
	}
	if len(list.waiting) != 1 {
		t.Errorf("%d rows are in memory", len(list.waiting))
	}
	list.flush(reader.NoIndex)
	for text, want := range map[string]int{"\n": alignedRows + 2, "EVENT": 1, "!": 3} {
		if got := strings.Count(out.String(), text); got != want {
			t.Errorf("%q %d times, want %d", text, got, want)
		}
	}
}
