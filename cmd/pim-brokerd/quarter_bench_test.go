package main

import (
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/logtest"
)

var quarterKeep = flag.String("quarter.keep", "", "copy BenchmarkQuarter's logs and auditors' files to this `directory`")

// auditorOf writes the audit log of a quarter, and returns an auditor who has joined that deployment. No broker runs.
func auditorOf(t testing.TB, q *logtest.Quarter) *cliUser {
	q.Write()
	return (&testCluster{t: t, deployment: q.Deployment}).joinedUser("frank")
}

func TestAuditReportOnThreeMonthsOfGeneratedEventsPassesVerification(t *testing.T) {
	t.Parallel()
	q := logtest.NewQuarter(t, 2, 10, nil)
	frank := auditorOf(t, q)
	frank.says(0, "none refused by the brokers; 10 grants", "audit", "verify", "--dir", q.Dir, "--require-complete")
	frank.mustRun(0, "audit", "report", "--quarter", q.Name, "--dir", q.Dir, "--require-complete")
	grants := frank.mustRun(0, "audit", "grants", "--since", q.Start.String(), "--until", q.End.String(), "--dir", q.Dir, "--json")
	if runs := strings.Count(grants, "BECOME-SUCCESS"); runs != 10*logtest.RunsPerGrant {
		t.Errorf("the log has %d sudo runs, want %d", runs, 10*logtest.RunsPerGrant)
	}
}

// BenchmarkQuarter writes the report of a quarter with a million sudo runs, and of one with a tenth of the hosts, grants
// and runs. The command reads a copy of the log from disk.
func BenchmarkQuarter(b *testing.B) {
	rusage := buildRusage(b)
	run := func(name string, hosts, grants int) {
		b.Run(name, func(b *testing.B) {
			q := logtest.NewQuarter(b, hosts, grants, nil)
			frank := auditorOf(b, q)
			if *quarterKeep != "" {
				keepCopy(b, q.Dir, filepath.Join(*quarterKeep, name, "record"))
				keepCopy(b, frank.dir, filepath.Join(*quarterKeep, name))
			}
			used := measureUsage(b, frank.command(rusage, frank.cli, "audit", "report", "--quarter", q.Name, "--dir", q.Dir,
				"--require-complete"))
			used.report(b, "report")
			b.ReportMetric(float64(q.State.Index()), "events")
		})
	}
	run("tenth", 60, 2000)
	run("whole", 600, 20_000)
}

func keepCopy(b *testing.B, from, to string) {
	if err := os.CopyFS(to, os.DirFS(from)); err != nil {
		b.Fatal(err)
	}
}
