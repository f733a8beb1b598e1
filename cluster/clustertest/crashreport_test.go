//go:build slow

package clustertest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pim-ssh/broker/statement"
)

var crashAfter = flag.Duration("crash-after", 0, "panic after so much virtual time, to test the crash report")

// crashIfAsked schedules a panic if the flag -crash-after is set. It is a Setup.Tune hook, so it runs whenever a broker
// starts.
func crashIfAsked(statement.BrokerName, *raft.Config) {
	if *crashAfter > 0 {
		time.AfterFunc(*crashAfter, func() { panic("crash on request") })
	}
}

// openCrashReport creates the file that remains if the process dies during a seed. Nothing can recover from a panic in
// another goroutine, so the run writes its history there as it goes, and the runtime appends the stack trace.
func openCrashReport(t *testing.T, seed uint64) *os.File {
	t.Helper()
	report, err := os.CreateTemp(*keep, fmt.Sprintf("chaos-crash-%d-*.txt", seed))
	if err != nil {
		t.Fatal(err)
	}
	_, err = fmt.Fprintf(report, "seed %d did not finish; to run it again: make chaos SEED=%[1]d SEEDS=1\n", seed)
	if err := errors.Join(err, debug.SetCrashOutput(report, debug.CrashOptions{})); err != nil {
		t.Fatal(err)
	}
	return report
}

// removeCrashReport removes the crash report of a seed that finished without crashing.
func removeCrashReport(t *testing.T, report *os.File) {
	t.Helper()
	err := errors.Join(debug.SetCrashOutput(nil, debug.CrashOptions{}), report.Close(), os.Remove(report.Name()))
	if err != nil {
		t.Error(err)
	}
}

// TestChaosRunSavesItsSeedAndStackTraceWhenItPanics runs TestClusterMatchesModelUnderRandomFaults in a process in which
// a goroutine panics.
func TestChaosRunSavesItsSeedAndStackTraceWhenItPanics(t *testing.T) {
	dir := t.TempDir()
	output, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestClusterMatchesModelUnderRandomFaults$", "-first=7", "-seeds=1",
		"-archive=-1", "-crash-after=15s", "-keep="+dir).CombinedOutput()
	if err == nil {
		t.Fatalf("the process did not fail:\n%s", output)
	}
	files, err := filepath.Glob(filepath.Join(dir, "chaos-crash-7-*.txt"))
	if err != nil || len(files) != 1 {
		t.Fatalf("got the reports %v (%v), want one:\n%s", files, err, output)
	}
	report, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	disks := regexp.MustCompile(`the disks are in (.*/pim-chaos-\d+)\n`).FindSubmatch(report)
	if disks == nil {
		t.Fatalf("the report does not say where the disks are:\n%s", report)
	}
	if err := os.RemoveAll(string(disks[1])); err != nil {
		t.Error(err)
	}
	history, trace, _ := strings.Cut(string(report), "panic: crash on request")
	for _, want := range []string{"make chaos SEED=7 SEEDS=1", " options ", " FAULT ", " CALL ", " RETURN ", " READ ",
		" b1: "} {
		if !strings.Contains(history, want) {
			t.Errorf("the history lacks %q", want)
		}
	}
	if !strings.Contains(trace, "crashIfAsked") || !strings.Contains(trace, "created by") {
		t.Errorf("the report has no stack trace of the goroutine: %q", trace)
	}
}
