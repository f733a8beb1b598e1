//go:build root

package report

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

const someGrant = "g-aaaaaaaaaaaaaaaaaaaaaaaaaa"

// waitingReports returns the reports that are queued in the state directory, each as its number, kind and session.
func waitingReports(t *testing.T, a *reportingHost) []string {
	t.Helper()
	names, err := a.agentDir.List(storage.ReportDir)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, name := range names {
		r, err := a.read(name)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, strings.TrimSpace(fmt.Sprintf("%d %s %s", r.Sequence, r.What, r.Session)))
	}
	return all
}

func newReport(what statement.ReportWhat, n int) statement.Report {
	r := statement.Report{What: what, Grant: someGrant, Session: fmt.Sprintf("s-%d", n), Service: "sudo",
		Account: "postgres", At: brokertest.Now()}
	if what == statement.CommandRan {
		r.Command = "/usr/bin/id"
	}
	if what == statement.ResidueFound {
		r.Items = []string{"planted: /etc/x: 0644 root"}
	}
	if what == statement.SessionRefused {
		r.Session = ""
		r.Why = "no"
	}
	return r
}

func TestGrantEndReportsEvictRoutineReportsFromFullQueue(t *testing.T) {
	a := newReportingHost(t)
	a.maxWaiting = 4
	for n, what := range []statement.ReportWhat{statement.SessionOpened, statement.SessionClosed, statement.CommandRan,
		statement.SessionRefused} {
		a.save(newReport(what, n+1))
	}
	for range 3 {
		// no room: the first takes a number, and no more are told of
		a.save(newReport(statement.SessionOpened, 9))
	}
	a.save(newReport(statement.GrantEnded, 5))
	a.save(newReport(statement.ResidueFound, 6))
	want := []string{"2 closed s-2", "6 ended s-5", "7 residue s-6"}
	if diff := cmp.Diff(want, waitingReports(t, a)); diff != "" {
		t.Error(diff)
	}
}

func TestClosedSessionsAreFoldedIntoOneReport(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	a.maxWaiting = 10
	a.save(newReport(statement.GrantEnded, 1))
	for n := range 95 {
		a.save(newReport(statement.SessionClosed, n+2))
	}
	names, err := a.agentDir.List(storage.ReportDir)
	if err != nil || len(names) > 10 {
		t.Fatalf("%d wait, %v", len(names), err)
	}
	closed := 0
	ended := 0
	for _, name := range names {
		r, err := a.read(name)
		if err != nil {
			t.Fatal(err)
		}
		switch r.What {
		case statement.SessionClosed:
			closed += mergedCount(r.Why)
		case statement.GrantEnded:
			ended++
		}
	}
	if closed != 95 || ended != 1 || a.count != len(names) {
		t.Errorf("%d closed, %d ended, %d counted of %d", closed, ended, a.count, len(names))
	}
}

// Five thousand sessions may end at one moment, when their grant does.
func TestClosedSessionsAreReportedWhenTheQueueIsFull(t *testing.T) {
	t.Parallel()
	a := newReportingHost(t)
	const queueSize = 100
	a.maxQueued = queueSize
	for n := range queueSize + 5 {
		a.Put(newReport(statement.SessionOpened, n))
	}
	for n := range 50 {
		a.Put(newReport(statement.SessionClosed, n))
	}
	a.Flush()
	all := waitingReports(t, a)
	if len(all) != queueSize+50 {
		t.Errorf("%d wait, want %d", len(all), queueSize+50)
	}
	a.save(newReport(statement.SessionOpened, 1))
	last := waitingReports(t, a)
	if got, want := last[len(last)-1], fmt.Sprintf("%d opened s-1", queueSize+50+2); got != want {
		t.Errorf("%s, want %s: a gap for what was dropped", got, want)
	}
}

// Reports wait in the state directory while no broker takes them, up to a bound; what is dropped leaves a gap in the numbers.
func TestWaitingReportsAreBounded(t *testing.T) {
	a := newReportingHost(t)
	m := a.Machine
	a.maxWaiting = 5
	report := statement.Report{What: statement.SessionRefused, Service: "sudo", Account: "alice", At: brokertest.Now(),
		Why: "no"}
	for range 20 {
		a.save(report)
	}
	if n := len(m.Reports()); n != 5 || a.Stats().Used != 1 {
		t.Errorf("%d reports on disk", n)
	}
	if n := strings.Count(m.Log.String(), "\n"); n > 2 {
		t.Errorf("%d lines about it", n)
	}
	a.count = 0
	if err := os.RemoveAll(filepath.Join(m.Dir, "host", storage.ReportDir)); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(m.Dir, "host", storage.ReportDir), 0o700); err != nil {
		t.Fatal(err)
	}
	a.save(report)
	if _, err := os.Stat(filepath.Join(m.Dir, "host", storage.ReportDir, "0000000000000007.json")); err != nil {
		t.Errorf("no gap: %v", err)
	}
}

func TestRefusalIsReportedEvenWithInvalidOrLongReason(t *testing.T) {
	a := newReportingHost(t)
	for _, why := range []string{"two\nlines", "\xff", strings.Repeat("é", statement.MaxReason)} {
		a.Refused("sudo", "alice", "", why)
	}
	a.Flush()
	if names, err := a.agentDir.List(storage.ReportDir); len(names) != 3 {
		t.Errorf("reports: %v, %v", names, err)
	}
}

func TestOnlyLimitedNumberOfRejectedReportsIsKeptOnDisk(t *testing.T) {
	a := newReportingHost(t)
	a.maxRefused = 2
	for n := range 5 {
		a.save(newReport(statement.SessionRefused, n))
	}
	err := a.sendAll(t.Context(), func(context.Context, statement.Proof) error {
		return broker.Refusef(broker.Denied, "", "no")
	})
	if aside, _ := a.agentDir.List(storage.AsideDir); err != nil || len(aside) != 2 || a.Stats().Waiting != 0 {
		t.Errorf("%d refused reports are on disk, %d wait: %v", len(aside), a.Stats().Waiting, err)
	}
}

// No broker takes reports. alice runs sudo again and again under two grants; erin does so before and after.
func TestOneUsersReportsDoNotEvictOtherUsersReports(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	grant := func(p statement.Person) broker.Stem {
		return m.StoreGrant(m.Deployment.Dossier(p, "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	}
	alices := []broker.Stem{grant("alice"), grant("alice")}
	erins := grant("erin")
	a := startReporter(m, Config{})
	a.maxWaiting = 64
	run := func(stem broker.Stem, command string) {
		r := statement.Report{Grant: string(stem.Grant()), Service: "sudo", Account: "root", At: brokertest.Now()}
		r.What = statement.CommandRan
		r.Command = command
		a.save(r)
		r.What = statement.SessionClosed
		r.Command = ""
		a.save(r)
	}
	run(erins, "/before")
	for n := range 100 {
		run(alices[n%2], "/flood")
	}
	run(erins, "/after")
	commands := map[string]int{}
	closed := 0
	for _, r := range m.Reports() {
		commands[r.Command]++
		if r.What == statement.SessionClosed {
			closed += mergedCount(r.Why)
		}
	}
	if commands["/before"] != 1 || commands["/after"] != 1 || commands["/flood"] >= 64 || closed != 102 {
		t.Errorf("%v, and %d closed sessions", commands, closed)
	}
}

// Readers look for gaps only between a grant's start and its end.
func TestDroppedReportsLeaveSequenceGapBeforeNextGrantEnd(t *testing.T) {
	a := newReportingHost(t)
	a.maxQueued = 2
	for range 3 {
		a.Put(newReport(statement.SessionClosed, 1))
	}
	a.maxQueued = 3
	a.Put(newReport(statement.SessionOpened, 2))
	a.Put(newReport(statement.GrantEnded, 3))
	a.Flush()
	for n := range 2 {
		a.maxWaiting = a.count
		a.save(newReport(statement.SessionOpened, 9), newReport(statement.SessionOpened, 9))
		a.maxWaiting = 100
		a.save(newReport(statement.GrantEnded, 4+n))
	}
	var ends []uint64
	for _, r := range a.Reports() {
		if r.What == statement.GrantEnded {
			ends = append(ends, r.Sequence)
		}
	}
	if len(ends) != 3 || ends[0] != 5 || ends[1] != 7 || ends[2] != 9 {
		t.Errorf("the ends have the numbers %v", ends)
	}
}
