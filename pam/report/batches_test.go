//go:build root

package report

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/protocol/feature"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

const otherGrant = "g-bbbbbbbbbbbbbbbbbbbbbbbbbb"

func newBatchingHost(t *testing.T, d *brokertest.Deployment) *testHost {
	h := newTestHost(t, d)
	h.rules = feature.ReportBatches
	return h
}

// queueRuns queues n reports of sudo runs. It numbers their sessions with the same counter as add.
func (h *testHost) queueRuns(grant string, n int, command string) {
	for range n {
		h.written++
		h.Put(statement.Report{What: statement.CommandRan, Grant: grant, Service: "sudo", Account: "root", Command: command,
			Session: fmt.Sprintf("s-%04d", h.written), At: brokertest.Now()})
	}
}

func (h *testHost) wantAllTakenInOrder() {
	h.t.Helper()
	if got := h.sessions(); len(got) != h.written || !slices.IsSorted(got) || h.missed != 0 || h.count != 0 {
		h.t.Errorf("%d of %d taken, %d missing, %d places left: %.500q", len(got), h.written, h.missed, h.count, got)
	}
}

func refuseBatches(r statement.Report) error {
	if r.What == statement.ReportsBatched {
		return broker.Refuse(broker.Invalid, "rules-too-old", 6)
	}
	return nil
}

func TestSudoCommandsOfGrantAreBatchedAndSentBeforeItsEnd(t *testing.T) {
	h := newBatchingHost(t, brokertest.New(t, nil))
	h.queueRuns(someGrant, 1500, "/usr/bin/id")
	h.queueRuns(someGrant, 100, strings.Repeat("x", statement.MaxCommand))
	h.Flush()
	h.restart()
	if h.count < 80 || h.count > 110 {
		t.Errorf("360 kB take %d places", h.count)
	}
	h.send(5, true)
	h.add(statement.GrantEnded, 1)
	h.send(100, false)
	h.wantAllTakenInOrder()
	if h.files > 12 {
		t.Errorf("%d statements", h.files)
	}
}

func TestUrgentReportIsSentAheadOfBatchesUnlessItReportsAGrantsEnd(t *testing.T) {
	for what, want := range map[statement.ReportWhat]int{statement.LogRefused: 2, statement.GrantEnded: 6} {
		h := newBatchingHost(t, brokertest.New(t, nil))
		for range 3 {
			h.queueRuns(someGrant, 2, "/usr/bin/id")
			h.Flush()
		}
		h.add(what, 1)
		h.send(1, true)
		h.restart()
		h.send(100, false)
		if got := h.sessions(); slices.Index(got, "s-0007") != want || len(got) != 7 || h.missed != 0 || h.count != 0 {
			t.Errorf("%s: sent %q, %d missing, %d left", what, got, h.missed, h.count)
		}
	}
}

func TestBatchingPreservesReportOrderThatAuditorsRelyOn(t *testing.T) {
	h := newBatchingHost(t, brokertest.New(t, nil))
	report := func(what statement.ReportWhat, grant, session string, at statement.Time) statement.Report {
		return statement.Report{What: what, Grant: grant, Session: session, At: at}
	}
	opened := statement.SessionOpened
	ran := statement.CommandRan
	for sentence, c := range map[string]struct {
		reports []statement.Report
		want    string
	}{
		"two grants in turn": {[]statement.Report{report(opened, "a", "1", 1), report(opened, "b", "2", 1),
			report(opened, "a", "3", 2), report(opened, "b", "4", 2)}, "[13 24]"},
		"nothing passes an end": {[]statement.Report{report(opened, "a", "1", 1), report(statement.GrantEnded, "a", "2", 1),
			report(ran, "a", "3", 1)}, "[1 2 3]"},
		"a run under one grant in a session of another": {[]statement.Report{report(opened, "a", "1", 1),
			report(opened, "b", "2", 1), report(ran, "a", "2", 1)}, "[1 2 2]"},
		"what happened much later passes nothing": {[]statement.Report{report(ran, "a", "1", 1), report(ran, "b", "2", 2),
			report(ran, "a", "3", 100), report(ran, "a", "4", 200)}, "[1 2 34]"},
		"runs without a grant": {[]statement.Report{report(ran, "", "1", 1), report(ran, "", "2", 1)}, "[1 2]"},
	} {
		var got []string
		for _, g := range h.groupsOf(c.reports) {
			got = append(got, "")
			for _, r := range g.reports {
				got[len(got)-1] += r.Session
			}
		}
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: %v, want %s", sentence, got, c.want)
		}
	}
}

func TestInvalidReportDoesNotLoseRestOfItsBatch(t *testing.T) {
	h := newBatchingHost(t, brokertest.New(t, nil))
	h.queueRuns(someGrant, 70, "/usr/bin/id")
	h.queueRuns(someGrant, 1, "two\nlines")
	h.queueRuns(someGrant, 30, "/usr/bin/id")
	h.Flush()
	h.send(100, false)
	if len(h.taken) != 100 || h.missed != 1 || h.files > 10 {
		t.Errorf("%d taken in %d statements, %d missing", len(h.taken), h.files, h.missed)
	}
}

func TestOlderBrokersGetSingleReportsInsteadOfBatches(t *testing.T) {
	h := newBatchingHost(t, brokertest.New(t, nil))
	h.queueRuns(someGrant, 30, "/usr/bin/id")
	h.queueRuns(otherGrant, 2, "/usr/bin/id")
	h.Flush()
	h.rules = 5
	h.refuse = refuseBatches // after a restore
	h.queueRuns(someGrant, 3, "/usr/bin/id")
	h.Flush()
	if names, _ := h.agentDir.List(storage.ReportDir); len(names) != 5 {
		t.Errorf("files: %q", names)
	}
	h.send(100, false)
	h.wantAllTakenInOrder()
}

// The agent is killed while it splits a batch: before it has replaced the batch's file, or after.
func TestNoReportIsSentTwiceIfTheAgentIsKilledWhileSplittingABatch(t *testing.T) {
	for _, isReplaced := range []bool{false, true} {
		h := newBatchingHost(t, brokertest.New(t, nil))
		h.queueRuns(someGrant, 5, "/usr/bin/id")
		h.Flush()
		name := file("0000000000000001-batch1.json")
		path := h.agentDir.Path(storage.ReportDir, string(name))
		whole, err := os.ReadFile(path)
		err = errors.Join(err, h.splitBatch(name), os.Rename(h.agentDir.Path(storage.ReportDir, "0000000000000001-kept.json"), path))
		if !isReplaced {
			err = errors.Join(err, os.WriteFile(path, whole, 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
		h.restart()
		h.send(100, false)
		h.wantAllTakenInOrder()
	}
}

func TestBatchesDoNotUseReservedQueueCapacity(t *testing.T) {
	h := newBatchingHost(t, brokertest.New(t, nil))
	h.maxWaiting = 64
	for range 4 {
		h.queueRuns(someGrant, 50, strings.Repeat("x", 2000))
		h.Flush()
	}
	if h.count != 64*3/4+64/32 {
		t.Errorf("%d places are taken", h.count)
	}
	h.add(statement.GrantEnded, 1)
	h.send(100, false)
	if h.missed == 0 || len(h.taken) < 80 || len(h.taken) > 100 || h.count != 0 {
		t.Errorf("%d taken, %d missing, %d places left", len(h.taken), h.missed, h.count)
	}
}

// withRules6 is a Host whose brokers use rules 6.
type withRules6 struct{ Host }

func (withRules6) BrokerRules() int64 { return 6 }

func TestSudoCommandWithoutGrantIsReportedOrLeavesSequenceGap(t *testing.T) {
	a := newReportingHost(t)
	run := func() {
		a.WriteFile(a.sudoRuns.file.Path, sudoLogEntry(a.Clock.Wall(), 0, 6, "accept", "root", "/usr/bin/id"), 0o600)
		a.sudoRuns.poll()
		a.Clock.Pass(maxWait)
		a.sudoRuns.poll()
	}
	run()
	a.host = withRules6{a.host}
	run()
	if got := a.Reports(); len(got) != 1 || got[0].Sequence != 2 || got[0].Command != "/usr/bin/id" || got[0].Grant != "" ||
		!strings.Contains(got[0].Why, "alice") {
		t.Errorf("reported %+v", got)
	}
}

func TestABatchKeepsACommandsExitStatus(t *testing.T) {
	closed := statement.Report{What: statement.SessionClosed, Extra: statement.ExitExtra(3)}
	for _, r := range batchOf([]statement.Report{closed}, 1).Each() {
		if status, _ := r.ExitStatus(); status != 3 {
			t.Errorf("got %+v", r)
		}
	}
}
