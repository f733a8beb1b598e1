package reader

import (
	"testing"

	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/statement"
)

func TestArchivingReadsFromBrokerThatStillHasOldestEvents(t *testing.T) {
	m := newFleet(t, 2, 8)
	record := func(name string, head statement.LogHead, first uint64) Log {
		return Log{Name: name, Source: m.read, Signed: logtree.Signed{Checkpoint: logtree.Checkpoint{LogHead: head}},
			dropped: dropped{Archive: statement.Archive{Size: first}}}
	}
	all := []Log{record("first", m.head, 512), record("forked", statement.LogHead{Size: m.head.Size}, 0),
		record("empty", statement.LogHead{}, 0), record("held back", m.head, 256)}
	if got := (&Logs{All: all}).LeastDropped(512).Name; got != "held back" {
		t.Errorf("the archive is filled from %q", got)
	}
}
