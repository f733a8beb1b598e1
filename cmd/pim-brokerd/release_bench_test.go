//go:build root

package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"pim-ssh/broker/brokertest/logtest"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/testcache"
)

// BenchmarkBesideRelease compares with 0.6.0. All its logs use that release's rules, so that both builds can read them.
const (
	releaseCommit = "13766789ccfd53197178f404c87c25b3363ab76a"
	releaseRules  = 9
)

var releaseShrink = flag.Int("release.shrink", 1, "divide the sizes in BenchmarkBesideRelease by this `number`")

// programs is a directory with the programs of one build.
type programs string

func (p programs) path(name string) string { return filepath.Join(string(p), name) }

func compilePrograms(b *testing.B, source string) programs {
	dir := b.TempDir()
	build := testcache.Build{Source: source}
	if err := build.Compile(dir, "./cmd/pim-ssh", "./cmd/pim-brokerd", "./cmd/pim-hostd"); err != nil {
		b.Fatal(err)
	}
	return programs(dir)
}

func compileRelease(b *testing.B, commit string) programs {
	source := b.TempDir()
	unpack := exec.Command("sh", "-c", `git -c safe.directory='*' -C ../.. archive "$0" | tar -xC "$1"`, commit, source)
	if out, err := unpack.CombinedOutput(); err != nil {
		b.Fatalf("cannot unpack the release (in a shallow clone, run git fetch --unshallow): %v\n%s", err, out)
	}
	return compilePrograms(b, source)
}

// comparison runs this checkout and the release on the same work and the same data.
type comparison struct {
	current, released programs
	rusage            string
}

// BenchmarkBesideRelease measures the work that grows with the audit log. The floor is the release.
func BenchmarkBesideRelease(b *testing.B) {
	if *releaseShrink < 1 || *releaseShrink > 100 {
		b.Fatal("-release.shrink must be between 1 and 100")
	}
	c := comparison{compilePrograms(b, "../.."), compileRelease(b, releaseCommit), buildRusage(b)}
	b.Run("revisions", c.revisions)
	b.Run("fleet", c.fleet)
	b.Run("quarter", c.quarter)
}

// compare benchmarks two commands, one of each build, which run in alternating turns. Both must be wrapped in the
// program rusage, and must succeed and print want.
func compare(b *testing.B, name string, turn time.Duration, want string, current, released *exec.Cmd) {
	b.Run(name, func(b *testing.B) {
		now := &measuredRun{cmd: current}
		floor := &measuredRun{cmd: released}
		takeTurns(b, turn, floor, now)
		for prefix, run := range map[string]*measuredRun{"now": now, "floor": floor} {
			run.usage(b).report(b, prefix)
			if !strings.Contains(run.output.String(), want) {
				b.Fatalf("%s does not print %q:\n%.3000s", run.cmd, want, &run.output)
			}
		}
	})
}

// auditors holds one auditor for each build. They are the same user, with separate home directories.
type auditors struct {
	current, released *cliUser
	rusage            string
}

func (c comparison) auditors(join func(program string) *cliUser) auditors {
	return auditors{join(c.current.path("pim-ssh")), join(c.released.path("pim-ssh")), c.rusage}
}

// compare runs a subcommand of pim-ssh audit with both builds.
func (a auditors) compare(b *testing.B, turn time.Duration, want string, words ...string) {
	command := func(frank *cliUser) *exec.Cmd {
		return frank.command(a.rusage, slices.Concat([]string{frank.cli, "audit"}, words)...)
	}
	compare(b, words[0], turn, want, command(a.current), command(a.released))
}

// compareLastHour opens one grant, and compares how long the builds take to list the grants of the last hour, in which
// nothing else happened. Each command runs without pauses, because it partly waits for the broker, which would keep
// working during a pause.
func (a auditors) compareLastHour(b *testing.B, r *testCluster) {
	answer, err := r.submit(r.as(""), r.newRequest("erin"))
	r.must(err)
	r.awaitPublished("b1", answer.Index+1)
	for range 3 {
		a.compare(b, time.Hour, "web-deploy", "grants", "--since", "1h")
	}
}

// revisions compares the builds on an audit log with many policy revisions. One broker of this checkout serves both
// builds of pim-ssh.
func (c comparison) revisions(b *testing.B) {
	r := newBrokerWithPast(b, c.current.path("pim-brokerd"), releaseRules, withRevisions(2000 / *releaseShrink))
	frank := c.auditors(r.auditorWith)
	frank.compareLastHour(b, r)
	frank.compare(b, time.Second, "b1: verified", "verify", "--require-complete")

	token := r.deployment.HostTokenBy("dave", r.deployment.Keys["dave"], "web2", nil, nil)
	token.Chain = r.deployment.Chain.Packed(0)
	file := write(b, b.TempDir(), "token", string(token.File(b)))
	compare(b, "host", time.Second, "enrolled as web2", c.enrolHost(b, c.current, file), c.enrolHost(b, c.released, file))

	b.Run("index", func(b *testing.B) {
		whole := r.t
		r.t = b
		defer func() { r.t = whole }()
		r.rebuildIndex(c.released).report(b, "floor")
		r.rebuildIndex(c.current).report(b, "now")
	})
}

// enrolHost returns the command with which a new host verifies and stores every revision in its token. The host has an
// empty /var/lib, in a mount namespace of its own.
func (c comparison) enrolHost(b *testing.B, build programs, token string) *exec.Cmd {
	cmd := exec.Command("sh", "-ec", `mount --bind "$0" /var/lib; exec "$@"`, b.TempDir(), c.rusage,
		build.path("pim-hostd"), "enrol", token)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNS} // also makes all mounts private
	return cmd
}

// rebuildIndex restarts b1 with the given build and without its history file, and returns the resources that it uses to
// index the audit log.
func (r *testCluster) rebuildIndex(build programs) usage {
	b1 := r.brokers["b1"]
	r.stop("b1")
	r.must(os.Remove(filepath.Join(b1.dir, historyFile)))
	b1.build = build.path("pim-brokerd")
	start := time.Now()
	r.start("b1")
	r.awaitPublished("b1", 1)
	_, peakMiB := memory(r.t, b1.cmd.Process.Pid)
	return usage{time.Since(start).Seconds(), r.cpu() / 1000, float64(peakMiB<<20) / 1e6}
}

// fleet compares the builds on a deployment with many hosts, which are enrolled but not connected.
func (c comparison) fleet(b *testing.B) {
	r := newBrokerWithPast(b, c.current.path("pim-brokerd"), releaseRules, func(p past) {
		for n := range 10_000 / *releaseShrink {
			p.enrol(statement.HostName(fmt.Sprintf("w%05d", n)))
		}
	})
	c.auditors(r.auditorWith).compareLastHour(b, r)
}

// quarter compares the builds on a quarterly report. The audit log is as large as the whole quarter in
// BenchmarkQuarter.
func (c comparison) quarter(b *testing.B) {
	q := logtest.NewQuarterUnder(b, releaseRules, 600 / *releaseShrink, 20_000 / *releaseShrink, nil)
	q.Write()
	r := &testCluster{t: b, deployment: q.Deployment}
	frank := c.auditors(func(program string) *cliUser { return r.joinedUserWith(program, q.Chain, "frank") })
	frank.compare(b, time.Second, q.Name, "report", "--quarter", q.Name, "--dir", q.Dir, "--require-complete")
}
