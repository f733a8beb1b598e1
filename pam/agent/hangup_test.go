//go:build root

package agent

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// Each process under a revoked grant writes down which signals it got.
func TestRevokedSessionsAreWarnedThenKilled(t *testing.T) {
	t.Parallel()
	x := newGrantHost(t, nil)
	stem := x.first.Stem()
	cgroup, exists := x.cgroupOf(stem)
	if !exists {
		t.Fatal("no unit")
	}
	dir := t.TempDir()
	signalsOf := func(name string) string { data, _ := os.ReadFile(filepath.Join(dir, name)); return string(data) }
	script := func(name, line string) []string {
		return []string{"/bin/sh", "-c", "cd " + dir + "; " + line + "; touch " + name +
			".ready; while :; do sleep 0.01; done"}
	}
	shells := map[string]*hosttest.Terminal{
		"a shell on a terminal": hosttest.NewTerminal(t, nil,
			script("hup", `trap 'echo hup >hup; exit' HUP; trap 'echo term >hup; exit' TERM`)...),
		"one that ignores the line": hosttest.NewTerminal(t, nil,
			script("term", `trap '' HUP; trap 'echo term >term; exit' TERM`)...),
		"one that ignores both": hosttest.NewTerminal(t, nil, script("none", `trap '' HUP TERM`)...),
	}
	daemon := hosttest.StartShell(t, strings.Join(script("daemon",
		`trap 'echo hup >daemon' HUP; trap 'echo term >>daemon; exit' TERM`)[2:], ""))
	for _, name := range []string{"hup", "term", "none", "daemon"} {
		wait.For(t, name, func() bool { _, err := os.Stat(filepath.Join(dir, name+".ready")); return err == nil })
	}
	n := 90
	for _, s := range shells {
		s.MoveTo(t, cgroup, "s-"+string(rune('0'+n%10))+"9").StartReading()
		n++
	}
	if err := hosttest.MoveProcess(cgroup.Child("s-99"), daemon.Process.Pid); err != nil {
		t.Fatal(err)
	}
	x.m.Clock.Stop()
	if err := x.takeEnded(x.first.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "no more starts", func() bool {
		return !hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(x.pam, sudoAccount("alice")).Allow
	})
	for sentence, s := range shells {
		want := "pim-ssh: " + string(stem.Grant()) + " ends now: it was revoked, or ended by a block of you or an approver"
		wait.For(t, sentence+" is told", func() bool { return strings.Contains(s.Output(), want) })
	}
	x.passTime(expiry.HangUpAfter)
	wait.For(t, "a shell that heard of it", func() bool { return signalsOf("hup") != "" })
	x.passTime(expiry.TerminateAfter - expiry.HangUpAfter)
	wait.For(t, "the others too", func() bool { return signalsOf("term") != "" && signalsOf("daemon") != "" })
	if unit, _, _ := x.m.Present(stem); !unit {
		t.Error("killed before the termination was over")
	}
	x.passTime(expiry.Grace - expiry.TerminateAfter)
	x.waitPresent(x.first, false)
	for name, want := range map[string]string{"hup": "hup\n", "term": "term\n", "none": "", "daemon": "term\n"} {
		if got := signalsOf(name); got != want {
			t.Errorf("%s heard %q, want %q", name, got, want)
		}
	}
	x.wantEnded(5) // the sudo run of newGrantHost is one
}

// Sessions get SIGHUP before their window ends, so that the timers need not kill a shell that would have exited.
func TestSessionsGetSIGHUPBeforeExpiryTimersKillThem(t *testing.T) {
	t.Parallel()
	x := newGrantHost(t, nil)
	cgroup, _ := x.cgroupOf(x.first.Stem())
	dir := t.TempDir()
	s := hosttest.NewTerminal(t, nil, "/bin/sh", "-c", "cd "+dir+
		"; trap 'echo hup >hup; exit' HUP; touch ready; while :; do sleep 0.01; done").MoveTo(t, cgroup, "s-99")
	s.StartReading()
	wait.For(t, "a shell", func() bool { _, err := os.Stat(filepath.Join(dir, "ready")); return err == nil })
	grant, err := broker.Prove(x.deployment.Chain, x.first)
	if err != nil {
		t.Fatal(err)
	}
	x.m.Clock.Stop()
	x.passTime(grant.Until.Std().Sub(x.m.Clock.Wall()) - expiry.Grace)
	wait.For(t, "she is told", func() bool { return strings.Contains(s.Output(), "ends now: the grant has expired") })
	x.passTime(expiry.HangUpAfter)
	wait.For(t, "hung up", func() bool { _, err := os.Stat(filepath.Join(dir, "hup")); return err == nil })
	if _, sudoers, _ := x.m.Present(x.first.Stem()); !sudoers {
		t.Error("its rules were gone before its window was over")
	}
	x.passTime(expiry.Grace)
	x.waitPresent(x.first, false)
	x.wantEnded(2)
}

// wantEnded waits until the agent logs the end of the grant, and checks how many sessions it ended.
func (x *grantHost) wantEnded(sessions int) {
	x.t.Helper()
	wait.For(x.t, "the grant's end in the journal", func() bool {
		return strings.Contains(x.m.Log.String(), "grant ended")
	})
	if log := x.m.Log.String(); !strings.Contains(log, fmt.Sprintf("sessions=%d ", sessions)) {
		x.t.Errorf("want %d sessions ended:\n%s", sessions, log)
	}
}

// A session that belongs to several grants is terminated step by step when any of them ends, also in another grant's
// unit. Sessions that do not belong to the ended grant get no line and no signal.
func TestOnlySessionsOfEndedGrantAreSignalled(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	ended := d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	goesOn := d.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "gwen")
	m.StoreGrant(ended)
	m.StoreGrant(goesOn)
	x := m.serve()
	wait.For(t, "both open", func() bool { return strings.Count(m.Log.String(), "grant open") == 2 })
	cgroup, _ := x.cgroupOf(goesOn.Stem())
	s := hosttest.NewTerminal(t, nil, "/bin/sleep", "600").MoveTo(t, cgroup, "s-99")
	s.StartReading()
	if err := x.takeEnded(ended.Request.Hash(), storage.Tombstone{How: "return", At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	m.WaitPresent(ended.Stem(), false)
	if err := os.WriteFile(s.Path, []byte("still here\n"), 0); err != nil {
		t.Fatal(err)
	}
	wait.For(t, "her terminal", func() bool { return strings.Contains(s.Output(), "still here") })
	if strings.Contains(s.Output(), "ends now") {
		t.Errorf("erin was told of alice's end: %q", s.Output())
	}
}

// Many grants that end at one moment terminate their sessions at the same time, and no end waits for another.
func TestSessionsOfManyEndingGrantsAreTerminatedConcurrently(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	m.Enforce()
	const many = 10
	var all []broker.Dossier
	for range many {
		all = append(all, deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
		m.StoreGrant(all[len(all)-1])
	}
	a := m.startAgent()
	a.reconcile(t.Context())
	for _, d := range all {
		cgroup, exists := a.cgroupOf(d.Stem())
		if !exists {
			t.Fatal(m.Log)
		}
		if err := hosttest.MoveProcess(cgroup.Child("s-99"), hosttest.StartShell(t,
			`trap '' TERM HUP; while :; do sleep 600; done`).Process.Pid); err != nil {
			t.Fatal(err)
		}
	}
	m.Clock.Stop()
	for _, d := range all {
		if err := a.takeEnded(d.Request.Hash(), storage.Tombstone{How: "revoke", At: brokertest.Now()}); err != nil {
			t.Fatal(err)
		}
	}
	a.reconcile(t.Context())
	for _, d := range all {
		if !m.Units.Has(d.Stem()) {
			t.Error("killed before its termination was over")
		}
	}
	m.Clock.Pass(expiry.Grace) // the time of one termination, not of many
	a.reconcile(t.Context())
	for _, d := range all {
		m.WantPresent(d.Stem(), false)
	}
}
