package shortage

import (
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/pam/finding"
)

// One descriptor lets the agent accept a connection, but not read /proc to see who made it.
func TestShortageIsReportedWhenOnlyOneFileDescriptorIsFree(t *testing.T) {
	var probe Probe
	isShort := func() bool {
		return slices.ContainsFunc(probe.Findings(), func(f finding.Finding) bool { return f.ID == finding.FilesExhausted })
	}
	if isShort() {
		t.Fatal("a shortage is reported under the usual limit")
	}
	lowestFree, err := unix.Dup(0)
	if err != nil {
		t.Fatal(err)
	}
	unix.Close(lowestFree)
	var usual unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &usual); err != nil {
		t.Fatal(err)
	}
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: uint64(lowestFree) + 1, Max: usual.Max}); err != nil {
		t.Fatal(err)
	}
	defer unix.Setrlimit(unix.RLIMIT_NOFILE, &usual)
	if !isShort() {
		t.Error("no shortage is reported with one free descriptor")
	}
}
