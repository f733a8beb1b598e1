//go:build root

package report

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/storage"
)

// testHost is the host db1 with a Reporter and a state directory. It also simulates the brokers, including their check
// of report numbers.
type testHost struct {
	*Reporter
	t          *testing.T
	deployment *brokertest.Deployment
	restart    func()
	written    int
	rules      int64
	hasBudget  bool
	noRandom   error
	later      time.Duration // how far the host's clock is ahead of the real time

	taken  []statement.Report
	last   statement.Hash
	missed uint64
	files  int // how many signed messages the brokers accepted; a batch counts once
	refuse func(statement.Report) error
}

func (h *testHost) NewHead(kind statement.Kind, _ statement.Seconds) (statement.Head, error) {
	head := h.deployment.Head(kind, "")
	nonce := make([]byte, 16)
	_, err := rand.Read(nonce)
	head.Host = "db1"
	head.Nonce = hex.EncodeToString(nonce)
	return head, errors.Join(err, h.noRandom)
}

func (h *testHost) SeenAuditLog() (statement.LogHead, uint64) { return statement.LogHead{}, 0 }

func (h *testHost) IsRemoved() bool { return false }

func (h *testHost) AccountOf(string) statement.Account { return "" }

func (h *testHost) BrokerRules() int64 { return h.rules }

func (h *testHost) HasDailyBudget() bool { return h.hasBudget }

func newTestHost(t *testing.T, d *brokertest.Deployment) *testHost {
	dir, err := os.MkdirTemp("/dev/shm", "pim-reports") // use memory, because each report is synced to disk
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	h := &testHost{t: t, deployment: d}
	log := slog.New(slog.DiscardHandler)
	identity, _ := brokertest.PrivateKey(t)
	h.restart = func() {
		files, err := storage.NewAgentDir(dir, log, time.Now)
		if err == nil {
			h.Reporter, err = New(Config{Host: h, Identity: identity, AgentDir: files, Log: log,
				Clock: clock.Clock{Wall: func() time.Time { return time.Now().Add(h.later) }, After: time.After, Boot: func() time.Duration { return time.Hour }}})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	h.restart()
	return h
}

// add saves n reports, whose sessions are numbered consecutively from 1.
func (h *testHost) add(what statement.ReportWhat, n int) {
	for range n {
		h.written++
		h.save(statement.Report{What: what, Grant: "g-aaaaaaaaaaaaaaaaaaaaaaaaaa", Service: "sudo", Account: "root",
			Session: fmt.Sprintf("s-%04d", h.written), At: brokertest.Now()})
	}
}

// take accepts or refuses a report as the brokers would.
func (h *testHost) take(p statement.Proof) error {
	opened, err := statement.Open(p)
	if err != nil {
		return err
	}
	report := opened.Body.(statement.Report)
	last := uint64(0)
	if len(h.taken) > 0 {
		last = h.taken[len(h.taken)-1].Sequence
	}
	switch {
	case p.Hash() == h.last:
		return nil
	case report.Sequence <= last:
		h.t.Errorf("%s has the number %d, after %d", report.Session, report.Sequence, last)
		return broker.Refusef(broker.Conflict, "", "the number is taken")
	}
	if h.refuse != nil {
		if err := h.refuse(report); err != nil {
			return err
		}
	}
	h.files = h.files + 1
	h.last = p.Hash()
	h.missed = h.missed + report.Sequence - last - 1
	for _, r := range report.Each() {
		h.taken = append(h.taken, r)
	}
	return nil
}

// send sends up to most reports, and makes the next attempt fail. If answerLost is true, the brokers accept that last
// report, and only their answer is lost.
func (h *testHost) send(most int, answerLost bool) {
	h.t.Helper()
	err := h.sendAll(h.t.Context(), func(_ context.Context, p statement.Proof) error {
		most--
		if most >= 0 {
			return h.take(p)
		}
		if answerLost {
			_ = h.take(p)
		}
		return broker.Refusef(broker.Unavailable, "", "no answer")
	})
	if err != nil && broker.KindOf(err) != broker.Unavailable {
		h.t.Fatal(err)
	}
}

// firstTaken returns the accepted reports, without those that repeat the end of a grant after the host has caught up.
func (h *testHost) firstTaken() []statement.Report {
	return slices.DeleteFunc(slices.Clone(h.taken), statement.Report.IsCaughtUp)
}

// checkEnds checks the reports of ended grants. One that overtook earlier reports must be marked as sent ahead, or
// readers would believe that nothing is missing. One that is so marked must be repeated later.
func (h *testHost) checkEnds() error {
	for i, end := range h.taken {
		later := h.taken[i+1:]
		switch {
		case end.IsEndAhead():
			if !slices.ContainsFunc(later, func(r statement.Report) bool { return r.IsCaughtUp() && r.Session == end.Session }) {
				return fmt.Errorf("the end %s is not reported again", end.Session)
			}
		case end.What == statement.GrantEnded:
			if slices.ContainsFunc(later, func(r statement.Report) bool { return r.What.IsRoutine() && r.Session < end.Session }) {
				return fmt.Errorf("the end %s is ahead and does not say so", end.Session)
			}
		}
	}
	return nil
}

func (h *testHost) sessions() (all []string) {
	for _, report := range h.firstTaken() {
		all = append(all, report.Session)
	}
	return all
}

func TestGrantEndReportsOvertakeRoutineReports(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionOpened, 100)
	h.add(statement.GrantEnded, 2)
	h.send(3, false)
	if got, want := h.sessions(), []string{"s-0001", "s-0101", "s-0102"}; !slices.Equal(got, want) {
		t.Fatalf("sent %q, want %q", got, want)
	}
	sent := 0
	if err := h.sendAll(t.Context(), func(_ context.Context, p statement.Proof) error {
		sent++
		if sent == 5 {
			h.add(statement.GrantEnded, 1) // it does not wait for the next Send
		}
		return h.take(p)
	}); err != nil {
		t.Fatal(err)
	}
	if got := h.sessions(); len(got) != 103 || got[8] != "s-0103" || h.missed != 0 || h.count != 0 {
		t.Errorf("sent %q, with %d missing and %d left", got, h.missed, h.count)
	}
}

func TestGrantEndReportThatSkipsTheQueueIsSentAgainInItsTurn(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionOpened, 20)
	h.Ended(broker.GrantID(someGrant).Stem(), storage.EndedHow(broker.EndedByRevoke), 2, 5, false)
	h.Flush()
	h.send(1, true)
	h.restart()
	h.send(100, false)
	if len(h.taken) != 22 || h.missed != 0 || h.count != 0 {
		t.Fatalf("%d taken, %d missing, %d left", len(h.taken), h.missed, h.count)
	}
	ahead := h.taken[1]
	again := h.taken[21]
	if ahead.Why != "revoked; earlier reports follow" || !ahead.IsEndAhead() || ahead.Sessions != 2 {
		t.Errorf("the first is %+v", ahead)
	}
	if !again.IsCaughtUp() || again.Grant != someGrant || again.At != ahead.At || again.Sessions+again.Processes != 0 {
		t.Errorf("the second is %+v", again)
	}
}

// An end that went ahead without a second one would leave its grant incomplete for ever.
func TestGrantEndReportDoesNotSkipTheQueueIfItCannotBeSentAgainLater(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionOpened, 20)
	h.add(statement.GrantEnded, 1)
	h.noRandom = errors.New("no nonce")
	h.send(100, false)
	if err := h.checkEnds(); err != nil || len(h.taken) != 21 || !slices.IsSorted(h.sessions()) || h.missed != 0 {
		t.Errorf("%v: sent %q, %d missing", err, h.sessions(), h.missed)
	}
}

func TestEveryReportSentOutOfOrderIsMarked(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionOpened, 20)
	h.add(statement.LogRefused, 1)
	h.send(1, true)
	h.restart()
	h.send(100, false)
	h.add(statement.LogRefused, 1)
	h.send(100, false)
	for i, r := range h.taken {
		if r.IsAhead() != (i == 1) || (r.Session == "s-0021") != (i == 1) {
			t.Errorf("report %d is %s, ahead: %v", i, r.Session, r.IsAhead())
		}
	}
}

func TestSmallBacklogIsSentInOrder(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionClosed, leastOvertaken-1)
	h.add(statement.GrantEnded, 1)
	h.send(100, false)
	if len(h.taken) != leastOvertaken || !slices.IsSorted(h.sessions()) {
		t.Errorf("sent %q", h.sessions())
	}
}

func TestDeletedReportsLeaveSequenceGapEvenAfterReordering(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.add(statement.SessionOpened, 30)
	h.add(statement.GrantEnded, 2)
	h.send(3, false)
	for _, name := range []string{"0000000000000002.json", "0000000000000020.json"} {
		if err := os.Remove(h.agentDir.Path(storage.ReportDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	h.send(100, false)
	if len(h.firstTaken()) != 30 || h.missed != 2 {
		t.Errorf("%d taken and %d missing, want 30 and 2", len(h.firstTaken()), h.missed)
	}
}

func TestQueuedGrantEndReportsAreBounded(t *testing.T) {
	h := newTestHost(t, brokertest.New(t, nil))
	h.maxWaiting = 5
	h.add(statement.GrantEnded, 30)
	if h.count != keptFactor*h.maxWaiting {
		t.Errorf("%d reports wait", h.count)
	}
	h.send(100, false)
	h.add(statement.GrantEnded, 1)
	h.send(100, false)
	if h.missed != 10 {
		t.Errorf("brokers miss %d reports, want 10", h.missed)
	}
}
