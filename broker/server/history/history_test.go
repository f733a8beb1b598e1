package history

import (
	"bytes"
	"encoding/json/v2"
	"os"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/rules/summary"
	"pim-ssh/broker/statement"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func ignore(summary.Event) {}

// One broker reads all at once. The other restarts from its file, and its own clock starts the hourly checks.
func TestHistoryIsSameWhetherReadAtOnceOrAcrossRestarts(t *testing.T) {
	c := brokertest.NewCompany(t, 2, statement.TimeOf(time.Date(2026, 12, 3, 0, 0, 0, 0, time.UTC)), 4)
	c.Now = c.Now.Add(3 * statement.Day)
	c.AddTOTPAttempt("p001", false)
	whole := New(new(logtest.Leaves).Follow(c.Log), ignore)
	must(t, whole.CatchUp(t.Context()))

	var leaves logtest.Leaves
	stepwise := New(&leaves, ignore)
	file := t.TempDir() + "/history"
	for _, n := range []int{1, 3000, len(c.Events) - 1} {
		leaves.Follow(&brokertest.Log{Events: c.Events[:n]})
		must(t, stepwise.CatchUp(t.Context()))
		stepwise.derived.Detector.Advance(c.Events[n].Head().At.Add(-settled))
		must(t, stepwise.save(file))
		stepwise = New(&leaves, ignore)
		must(t, stepwise.Load(file))
	}
	leaves.Follow(c.Log)
	must(t, stepwise.CatchUp(t.Context()))
	a, _ := json.Marshal(whole.derived, json.Deterministic(true))
	b, _ := json.Marshal(stepwise.derived, json.Deterministic(true))
	if !bytes.Equal(a, b) || !bytes.Contains(a, []byte(policy.HostSilent)) {
		t.Error("the histories differ, or lack the hourly alert")
	}

	if New(new(logtest.Leaves), ignore).Load(file) == nil {
		t.Error("the file of another log is taken")
	}
	data, _ := os.ReadFile(file)
	must(t, os.WriteFile(file, bytes.Replace(data, []byte("p001"), []byte("p00x"), 1), 0o600))
	if New(&leaves, ignore).Load(file) == nil {
		t.Error("an altered file is taken")
	}
}

// Each event may be a policy revision of up to a megabyte, and API requests wait while a batch is read.
func TestEventHistoryIsReadInSmallBatchesWhenCatchingUp(t *testing.T) {
	d := brokertest.New(t, nil)
	log := d.NewLog(d.Clock())
	for range 300 {
		log.AddTOTPAttempt("alice", true)
	}

	var h *History
	var most uint64
	h = New(new(logtest.Leaves).Follow(log), func(row summary.Event) {
		most = max(most, h.derived.Detector.Events-row.Index) // the callback runs under the lock, after each batch
	})
	must(t, h.CatchUp(t.Context()))
	if got := h.End().Events; got != uint64(len(log.Events)) || most > 32 {
		t.Errorf("read %d of %d events, and up to %d at once; want all, and at most 32 at once", got, len(log.Events), most)
	}
}
