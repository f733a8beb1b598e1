package main

import (
	"log/slog"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/cmd/pim-brokerd/metrics"
)

func TestThreat_HostCannotInjectLinesIntoBrokersJournal(t *testing.T) {
	var out strings.Builder
	o := &oversight{member: &member{log: slog.New(slog.NewTextHandler(&out, nil))}}
	o.logRow(summary.Event{Severity: policy.Warning,
		What: "x\nlevel=INFO msg=fine\x1b[2J" + strings.Repeat("x", 30_000)})
	if line := out.String(); strings.Count(line, "\n") != 1 || strings.Contains(line, "\x1b") || len(line) > 4096 {
		t.Errorf("%.300q", line)
	}
}

func TestHungJournalDropsLinesInsteadOfBlocking(t *testing.T) {
	o := &oversight{counts: metrics.NewEvents(), lines: make(chan summary.Event)}
	o.observe(summary.Event{Kind: "GrantOpened"})
	if o.dropped.Load() != 1 {
		t.Error("the lost line is not counted")
	}
}
