//go:build root

package privileges

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pim-ssh/pam/hosttest/mounttest"
)

// makeHardLinks creates n hard links to one file. Their paths are format with the numbers from 0 to n-1.
func makeHardLinks(t *testing.T, m Machine, format string, n int) {
	t.Helper()
	for i := range n {
		path := m.path(fmt.Sprintf(format, i))
		if err := os.Link(m.path("/etc/gshadow"), path); err != nil {
			writeFile(t, m, m.machinePath(path), "", 0o644)
		}
	}
}

func TestHugeDirectoryDoesNotKeepScanFromOtherDirectories(t *testing.T) {
	for where, format := range map[string]string{
		"/var/lib/app":          "/var/lib/app/%d",
		"/home/alice/a/b/m":     "/home/alice/a/b/m/%d",
		"/home/alice/a/b/m/dir": "/home/alice/a/b/m/dir/%d/file",
	} {
		t.Run(where, func(t *testing.T) {
			t.Parallel()
			m := testMachine(t)
			m.Limits.Files = 2000
			makeHardLinks(t, m, format, m.Limits.Files)
			before := takeSnapshot(t, m)
			var want []string
			for _, path := range []string{"/home/alice/a/b/a/sh", "/home/alice/a/b/z/sh", "/home/zoe/sh", "/tmp/sh", "/var/lib/a/sh", "/var/lib/z/sh"} {
				writeFile(t, m, path, "", 0o755|os.ModeSetuid)
				want = append(want, "planted: "+path+": setuid, mode 4755")
			}
			after := takeSnapshot(t, m)
			if diff := cmp.Diff(want, lines(Scan{Snapshot: after}.Since(before))); diff != "" {
				t.Error(diff)
			}
			if !strings.HasSuffix(after.Stopped(), "did not finish: "+where) {
				t.Errorf("left out: %q", after.LeftOut)
			}
		})
	}
}

func TestFilesThatScanDidNotReachAreNotReportedAsChanges(t *testing.T) {
	m := testMachine(t)
	for n := range 100 { // mixed, because a tmpfs lists the newest files first
		makeHardLinks(t, m, fmt.Sprint("/home/alice/", n, "-%d"), 20)
		writeFile(t, m, fmt.Sprint("/home/alice/sh", n), "", 0o755|os.ModeSetuid)
	}
	whole := takeSnapshot(t, m)
	m.Limits.Files = 600
	stopped := takeSnapshot(t, m)
	if len(Diff(whole, stopped)) == 0 {
		t.Fatal("the scan missed nothing")
	}
	if got := slices.Concat(Scan{Snapshot: stopped}.Since(whole), Scan{Snapshot: whole}.Since(stopped)); len(got) > 0 {
		t.Errorf("%q", lines(got))
	}
	if got := (Scan{Snapshot: whole}).Gaps(stopped); len(got) != 1 || !strings.HasPrefix(got[0], "unknown: before: the scan stopped") {
		t.Errorf("gaps: %q", got)
	}

	// Watched files are read by themselves, even in a directory that the search did not finish.
	writeFile(t, m, "/home/alice/.ssh/authorized_keys", "", 0o600)
	if got := lines(Scan{Snapshot: takeSnapshot(t, m)}.Since(stopped)); !slices.Equal(got, []string{"planted: /home/alice/.ssh/authorized_keys: keys, mode 0600"}) {
		t.Errorf("%q", got)
	}
}

func TestWarningThatAScanStoppedEarlyIsKeptEvenIfTheListIsFull(t *testing.T) {
	m := testMachine(t)
	for n := range (maxLeftOut + 1) * (maxSetuid + 1) {
		putFile(t, m, fmt.Sprint("/opt/", n), 0o4755, 2000+n%(maxLeftOut+1), 0)
	}
	m.Limits.Files = 2000
	makeHardLinks(t, m, "/tmp/%d", m.Limits.Files)
	if p := takeSnapshot(t, m); len(p.LeftOut) != maxLeftOut+1 || !strings.HasSuffix(p.Stopped(), " /tmp") {
		t.Errorf("%q", p.LeftOut)
	}
}

func TestUnfinishedScanOfNosuidNodevMountIsNotReported(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	m := testMachine(t)
	m.Limits.Files = 600
	mount := func(dir string, flags uintptr) {
		must(t, os.MkdirAll(m.path(dir), 0o755))
		must(t, unix.Mount("test", m.path(dir), "tmpfs", flags, ""))
		t.Cleanup(func() { must(t, unix.Unmount(m.path(dir), 0)) })
	}
	mount("/srv/data", unix.MS_NOSUID|unix.MS_NODEV)
	makeHardLinks(t, m, "/srv/data/%d", 1000)
	if stopped := takeSnapshot(t, m).Stopped(); stopped != "" {
		t.Errorf("on a mount with nosuid and nodev: %s", stopped)
	}

	mount("/srv/data/other", unix.MS_NOSUID)
	if stopped := takeSnapshot(t, m).Stopped(); !strings.HasSuffix(stopped, " /srv/data") {
		t.Errorf("with a mount below it that allows devices: got %q", stopped)
	}
}
