package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/packaging/test/testcache"
)

var quarterKeep = flag.String("quarter.keep", "", "copy BenchmarkQuarter's logs and auditors' files to this `directory`")

// auditorOf writes a quarter's log, and returns an auditor who has its policy. No broker runs.
func auditorOf(t testing.TB, q *logtest.Quarter) *cliUser {
	q.Write()
	return (&testCluster{t: t, deployment: q.Deployment}).person("frank")
}

func TestTheReportOfAGeneratedQuarterIsVerified(t *testing.T) {
	t.Parallel()
	q := logtest.NewQuarter(t, 2, 10, nil)
	frank := auditorOf(t, q)
	frank.says(0, "none refused by the brokers; 10 grants", "audit", "verify", "--dir", q.Dir, "--require-complete")
	frank.mustRun(0, "audit", "report", "--quarter", q.Name, "--dir", q.Dir, "--require-complete")
	grants := frank.mustRun(0, "audit", "grants", "--since", q.Start.String(), "--dir", q.Dir, "--json")
	if runs := strings.Count(grants, "BECOME-SUCCESS"); runs != 10*logtest.RunsPerGrant {
		t.Errorf("the log has %d sudo runs, want %d", runs, 10*logtest.RunsPerGrant)
	}
}

// BenchmarkQuarter writes the report of a quarter with a million sudo runs, and of one with a tenth of the hosts, grants
// and runs. The floor is audit verify. Both commands read a copy of the log from disk.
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
			for _, command := range [][]string{{"verify"}, {"report", "--quarter", q.Name}} {
				words := slices.Concat([]string{frank.cli, "audit"}, command, []string{"--dir", q.Dir, "--require-complete"})
				reportUsage(b, command[0], frank.command(rusage, words...))
			}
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

func buildRusage(b *testing.B) string {
	rusage := filepath.Join(b.TempDir(), "rusage")
	var build testcache.Build
	if err := build.Compile(rusage, "../../packaging/lab/testdata/rusage"); err != nil {
		b.Fatal(err)
	}
	return rusage
}

// reportUsage runs the program rusage, and reports its figures under a name.
func reportUsage(b *testing.B, name string, rusage *exec.Cmd) {
	var output strings.Builder
	rusage.Stderr = &output
	rusage.Env = append(rusage.Env, "GOGC=100")
	figures, err := rusage.Output()
	if err != nil {
		b.Fatalf("%s: %v\n%.3000s", name, err, &output)
	}
	var wall, cpu, peak float64
	if _, err := fmt.Sscan(string(figures), &wall, &cpu, &peak); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(wall/1000, name+"-s")
	b.ReportMetric(cpu/1000, name+"-cpu-s")
	b.ReportMetric(peak, name+"-MB")
}
