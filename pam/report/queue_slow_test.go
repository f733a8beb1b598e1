//go:build root && slow

package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest/mounttest"
)

func TestAKilledAgentLosesNoReportAndRepeatsNone(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	const otherGrant = "g-bbbbbbbbbbbbbbbbbbbbbbbbbb"
	for files, wasSaving := 0, true; wasSaving && !t.Failed(); files++ {
		t.Run(fmt.Sprint("after ", files, " files"), func(t *testing.T) {
			h := newDiskHost(t)
			h.rules = feature.ReportBatches
			h.queueRuns(someGrant, 2, "/usr/bin/id")
			h.queueRuns(otherGrant, 1, "/usr/bin/id")
			h.queueRuns(someGrant, 1, "/usr/bin/id") // it passes the one before it
			h.queueRuns("", 1, "/usr/bin/id")
			h.queueRuns(someGrant, statement.MaxBatch, strings.Repeat("x", 2*statement.MaxPayload/statement.MaxBatch)) // halved
			wasSaving = h.killWhileSaving(files)
			h.sendEverything() // so that no file shows which numbers were used
			h.queueRuns(someGrant, 1, "/usr/bin/id")
			h.killWhileSaving(1)
			h.Close()
			h.reboot()
			h.queueRuns(someGrant, 1, "/usr/bin/id")
			h.Flush()
			h.want(h.written, false)
			if got := slices.Compact(slices.Sorted(slices.Values(h.sessions()))); len(got) != h.written {
				t.Errorf("brokers have %d different reports, want %d", len(got), h.written)
			}
		})
	}
}
