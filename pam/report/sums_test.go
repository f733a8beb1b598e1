//go:build root

package report

import (
	"context"
	"os"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/storage"
)

func refuseOverBudget(r statement.Report) error {
	if r.MayBeSummed() {
		return broker.Refuse(broker.Expired, "daily-budget-spent", r.Host, r.At)
	}
	return nil
}

func newSpentHost(t *testing.T) *testHost {
	h := newBatchingHost(t, brokertest.New(t, nil))
	h.hasBudget = true
	h.refuse = refuseOverBudget
	return h
}

// summedRuns returns, for each accepted report, the number of sudo runs that it summarises, or 0 if it is not a summary.
func (h *testHost) summedRuns() (runs []int) {
	for _, r := range h.taken {
		runs = append(runs, 0)
		if r.Sum != nil {
			runs[len(runs)-1] = r.Sum.Runs
		}
	}
	return runs
}

func TestSudoCommandsOverTheDailyLimitAreSentAsPeriodicSummaries(t *testing.T) {
	h := newSpentHost(t)
	for _, runs := range []int{5, 7, 1} {
		h.queueRuns(someGrant, runs, "/usr/bin/id")
		h.Flush()
	}
	h.add(statement.GrantEnded, 1)
	h.send(100, false)
	h.restart()
	h.send(100, false)
	if !slices.Equal(h.summedRuns(), []int{5, 0}) {
		t.Fatalf("sent %+v", h.taken)
	}
	for range 2 {
		h.later += sumPause * time.Second
		h.send(100, false)
	}
	h.refuse = nil // the next day
	h.queueRuns(someGrant, 1, "/usr/bin/id")
	h.Flush()
	h.send(100, false)
	if !slices.Equal(h.summedRuns(), []int{5, 0, 8, 0}) || h.missed != 0 || len(h.sums.Grants) > 0 {
		t.Fatalf("sent %+v, %d missing, %+v kept", h.taken, h.missed, h.sums)
	}
	if sum := h.taken[2]; sum.Grant != someGrant || !slices.Equal(sum.Sum.Accounts, []statement.Account{"root"}) || sum.Sum.From == 0 {
		t.Errorf("%+v, %+v", sum, sum.Sum)
	}
}

func TestLastSequenceNumberExcludesSummarizedReports(t *testing.T) {
	h := newSpentHost(t)
	h.add(statement.SessionOpened, 5)
	h.send(100, false)
	for range 2 {
		if got, want := h.LastNumber(), h.taken[len(h.taken)-1].Sequence; got != want {
			t.Errorf("the last number is %d, but brokers have %d", got, want)
		}
		h.restart()
	}
}

func TestSummarizingReportsHidesNoSequenceGap(t *testing.T) {
	h := newSpentHost(t)
	h.add(statement.SessionOpened, 5)
	h.add(statement.GrantEnded, 1)
	if err := os.Remove(h.agentDir.Path(storage.ReportDir, "0000000000000003.json")); err != nil {
		t.Fatal(err)
	}
	h.send(100, false)
	if h.missed != 1 {
		t.Errorf("%d missing", h.missed)
	}
}

// The agent is killed after it has added a report to the sum, and before it has removed the report's file.
func TestReportIsCountedInSummaryOnceDespiteAgentKill(t *testing.T) {
	h := newSpentHost(t)
	h.queueRuns(someGrant, 3, "/usr/bin/id")
	h.Flush()
	if err := h.addToSum("0000000000000001-batch1.json", broker.Refusef(broker.Expired, "", "spent")); err != nil {
		t.Fatal(err)
	}
	h.restart()
	h.refuse = nil
	h.send(100, false)
	if !slices.Equal(h.summedRuns(), []int{3}) || h.missed != 0 || h.count != 0 {
		t.Errorf("sent %+v, %d missing, %d left", h.taken, h.missed, h.count)
	}
}

// Attack: brokers claim that a budget is spent, so that the host forgets commands or an entry and leaves no gap.
func TestThreat_BrokersCannotForceHostToSummarizeReports(t *testing.T) {
	for what, hasBudget := range map[statement.ReportWhat]bool{statement.SessionOpened: false, statement.GrantEnded: true} {
		h := newBatchingHost(t, brokertest.New(t, nil))
		h.hasBudget = hasBudget
		h.add(what, 1)
		err := h.sendAll(t.Context(), func(context.Context, statement.Proof) error {
			return broker.Refusef(broker.Expired, "", "spent")
		})
		h.send(100, false)
		if err == nil || len(h.taken) != 1 || h.taken[0].What != what {
			t.Errorf("%s: %v, and then %+v", what, err, h.taken)
		}
	}
}
