package audit

import (
	"cmp"
	"math"
	"testing"
	"testing/fstest"
	"time"

	"pim-ssh/broker/auditlog/tiles"
	"pim-ssh/broker/auditor/reader"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/logtree"
	"pim-ssh/broker/rules/event"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/server/history"
	"pim-ssh/broker/statement"
)

// day returns midnight UTC, n days after 1 June 2026.
func day(n int) statement.Time {
	return statement.TimeOf(time.Date(2026, 6, 1+n, 0, 0, 0, 0, time.UTC))
}

// logCopy is a signed copy of an audit log, and the index that a broker would build from it.
type logCopy struct {
	t       *testing.T
	logs    *reader.Logs
	history *history.History
}

func newLogCopy(t *testing.T, d *brokertest.Deployment, log *brokertest.Log) logCopy {
	leaves := new(logtest.Leaves).Follow(log)
	files := fstest.MapFS{}
	c := logCopy{t: t, history: history.New(leaves, func(summary.Event) {})}
	all, _, _ := leaves.Events(0, math.MaxInt)
	head, grown, errGrow := tiles.Grow(statement.LogHead{}, tiles.FromFS(files), all)
	signed, errSign := logtree.Sign(logtree.Checkpoint{Deployment: d.Chain.Deployment(), LogHead: head}, d.LogKey)
	for _, file := range append(grown, tiles.File{Path: logtree.PathCheckpoint, Data: signed}) {
		files[file.Path] = &fstest.MapFile{Data: file.Data}
	}
	var err error
	c.logs, err = reader.OpenCopy(t.Context(), reader.Config{Chain: func() policy.Chain { return d.Chain }, Checkpoints: t.TempDir(),
		Now: day(1000).Std, Warn: t.Errorf}, "copy", files)
	if err = cmp.Or(errGrow, errSign, err, c.history.CatchUp(t.Context())); err != nil {
		t.Fatal(err)
	}
	return c
}

func (c logCopy) selection(q summary.Question) *reader.Selection {
	s := &reader.Selection{Question: q}
	if err := s.Open(c.t.Context(), c.logs); err != nil {
		c.t.Fatal(err)
	}
	return s
}

// listed returns the rows of audit list.
func listed(t *testing.T, s *reader.Selection) (rows []summary.Event) {
	s.Late = true
	if err := s.Each(func(_ event.Event, row summary.Event) error { rows = append(rows, row); return nil }); err != nil {
		t.Fatal(err)
	}
	return rows
}
