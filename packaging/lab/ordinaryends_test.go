//go:build lab && slow

package lab

import (
	"regexp"
	"strings"
	"testing"

	"pim-ssh/packaging/lab/labtest"
	"pim-ssh/packaging/test/wait"
)

func TestCancelledExtensionAndDetachedProcessLeaveTheAuditVerified(t *testing.T) {
	parallel(t)
	l := fullLab{labtest.Up(t, "--hosts", "1")}
	first := l.grant(t, "alice", "recorded@db1", "40s", "bob")
	extension := regexp.MustCompile(`r-[a-z2-7]+`).FindString(l.pim(t, "alice", "extend", first, "--for", "10m", "--why", "more", "--no-wait").Want(t, 0).Out)
	l.approve(t, extension, "bob")
	shell := l.Begin(t, "alice", "ssh", "-t", "-o", "BatchMode=yes", "root@db1")
	shell.Expect(t, "root@", timeout)
	wait.Within(t, "the first grant to expire", 2*timeout, func() bool {
		return strings.Contains(l.Journal(t, "db1", "pim-hostd"), "its sessions continue under the extension")
	})
	l.pim(t, "alice", "cancel", grantOf(extension), "--wait", "1m").Want(t, 0)
	if got := shell.Wait(t, timeout); !strings.Contains(got.Out, "ends now: its extension has ended") {
		t.Errorf("the session ended without a notice:\n%s", got.Out)
	}
	l.awaitOutput(t, "verified: ", "frank", "audit", "grants", "--require-complete")
	if alerts := l.pim(t, "frank", "alerts").Out; strings.Contains(alerts, "recording_gap") {
		t.Errorf("a clean end raised an alert:\n%s", alerts)
	}

	detached := l.grant(t, "alice", "recorded@db1", "10m", "bob")
	l.ssh(t, "alice", "root@db1", "setsid sleep 7010 </dev/null >/dev/null 2>&1 &").Want(t, 0)
	l.awaitOutput(t, "recording_gap", "frank", "alerts")
	l.pim(t, "alice", "cancel", detached, "--wait", "1m").Want(t, 0)
	rows := l.awaitOutput(t, "verified: ", "frank", "audit", "grants", "--require-complete").Want(t, 0)
	wantWords(t, rows.Out, "1 session not fully recorded")
	wantWords(t, l.As(t, "frank", "sh", "-ec", "pim-ssh audit report --since 1h --out r.html; cat r.html").Want(t, 0).Out, `id="not-recorded">1<`)
}
