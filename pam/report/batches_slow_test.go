//go:build root && slow

package report

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// Answers are lost, the agent restarts, brokers go back to rules 5, and the daily budget runs out and comes back. Each
// run arrives once, as a row or in a sum, and no number is left out.
func TestEachSudoCommandIsReportedOnceSinglyOrInSummary(t *testing.T) {
	d := brokertest.New(t, nil)
	rapid.Check(t, func(r *rapid.T) {
		h := newBatchingHost(t, d)
		h.hasBudget = true
		ends := 0
		for range 6 {
			h.queueRuns(rapid.SampledFrom([]string{someGrant, otherGrant}).Draw(r, "grant"),
				rapid.SampledFrom([]int{0, 1, 2, leastOvertaken + 2}).Draw(r, "runs"), "/usr/bin/id")
			h.Flush()
			if rapid.Bool().Draw(r, "end") {
				h.add(rapid.SampledFrom([]statement.ReportWhat{statement.GrantEnded, statement.LogRefused}).Draw(r, "what"), 1)
				ends++
			}
			h.refuse = rapid.SampledFrom([]func(statement.Report) error{nil, refuseBatches, refuseOverBudget}).Draw(r, "brokers")
			h.send(rapid.IntRange(0, 3).Draw(r, "answers"), rapid.Bool().Draw(r, "lost"))
			h.later += time.Duration(rapid.IntRange(0, 1).Draw(r, "pause")) * time.Hour
			if rapid.Bool().Draw(r, "restart") {
				h.restart()
			}
		}
		h.send(1000, false)
		h.later += time.Hour
		h.send(1000, false)
		if err := h.checkEnds(); err != nil {
			r.Fatalf("%v: sent %q", err, h.sessions())
		}
		rows := 0
		summed := 0
		last := ""
		for _, report := range h.firstTaken() {
			switch report.What {
			case statement.ReportsSummed:
				summed += report.Sum.Runs
			case statement.CommandRan:
				rows++
				if report.Session <= last {
					r.Fatalf("sent %q", h.sessions())
				}
				last = report.Session
			default:
				ends = ends - 1
				rows = rows + 1
			}
		}
		if rows+summed != h.written || ends != 0 || h.missed != 0 || h.count != 0 {
			r.Fatalf("%d rows and %d summed of %d, %d ends and %d numbers missing, %d left", rows, summed, h.written, ends,
				h.missed, h.count)
		}
	})
}

// For three seconds, two thousand sudo runs begin and end in each.
func TestBurstOfSudoCommandsLosesNoReport(t *testing.T) {
	t.Parallel()
	const runs = 6000
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	stem := m.StoreGrant(m.Deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	m.WriteFile(m.Dir+"/sudoers", "", 0o440)
	a := startReporter(m, Config{})
	a.host = withRules6{a.host}
	var log strings.Builder
	began := m.Clock.Wall()
	for n := range runs {
		command := fmt.Sprint("/bin/run-", n)
		log.WriteString(sudoLogEntry(began, n/2, n/2+6, "accept", "root", command))
		s := system.Session{N: uint64(n), Stem: stem, Service: "sudo", Caller: "alice", Account: "root", Connected: true,
			Opened: statement.TimeOf(began), Asked: began.Add(time.Duration(n/2+3) * time.Millisecond).UnixNano(),
			Cmdline: "sudo\x00" + command + "\x00"}
		a.SessionOpened(s)
		a.SessionClosed(s)
	}
	m.WriteFile(a.sudoRuns.file.Path, log.String(), 0o600)
	a.sudoRuns.poll()
	m.Clock.Pass(minWait)
	a.sudoRuns.poll()
	all := m.Reports()
	ran := map[string]bool{}
	for _, r := range all {
		if r.What == statement.CommandRan && "s-"+strings.TrimPrefix(r.Command, "/bin/run-") == r.Session {
			ran[r.Session] = true
		}
	}
	if files := m.CountFiles(storage.ReportDir); len(all) != 3*runs || len(ran) != runs || all[len(all)-1].Sequence != uint64(files) ||
		files > 50 {
		t.Errorf("%d reports in %d files, %d runs with their sessions", len(all), files, len(ran))
	}
}
