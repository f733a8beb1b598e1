//go:build root

package agent

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/hosttest/mounttest"
	"pim-ssh/pam/storage/reserve"
	"pim-ssh/pam/system"
)

// Grants open and sessions are saved while /run has neither space nor inodes. Once the reserve is used up too, or /run
// is read-only, the host says so before any grant has failed.
func TestGrantsActivateWhileRunDirectoryIsFull(t *testing.T) {
	if !mounttest.InNamespace(t) {
		return
	}
	deployment := brokertest.New(t, nil)
	m := newMachine(t, deployment)
	run := mounttest.NewDisk(t, 8)
	if err := unix.Mount("", run.Dir, "", unix.MS_REMOUNT, "nr_inodes=1000"); err != nil {
		t.Fatal(err)
	}
	m.runDir = run.Dir
	m.runSpace = reserve.NewHeadroom(run.Dir)
	fill := func() error {
		run.Fill()
		for {
			if _, err := os.MkdirTemp(run.Dir, "filler"); err != nil {
				return nil
			}
		}
	}
	if err := errors.Join(m.startAgent().Close(), fill()); err != nil { // the agent restarts, too
		t.Fatal(err)
	}
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(deployment))
	a := m.startAgent()
	a.reconcile(t.Context())
	open, _ := a.windows.state(stem)
	if open == nil || open.rulesHidden {
		t.Fatalf("the grant did not open with its sudo rules:\n%s", m.Log)
	}
	_ = fill()
	sudo := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	s, err := a.sessions.start(system.Session{Stem: stem, Grants: []broker.Stem{stem},
		Process: system.Process{PID: sudo.Cmd.Process.Pid}, Service: "sudo"}, open.cgroup)
	if err = errors.Join(err, a.sessions.finishStart(s, 0)); err != nil {
		t.Errorf("a session: %v", err)
	}

	if !slices.ContainsFunc(a.OwnFindings(), func(f finding.Finding) bool { return f.ID == finding.DiskFull && f.Fails == "" }) {
		t.Errorf("no warning that /run is full: %+v", a.OwnFindings())
	}
	wantFinding := func(when, what, next string) {
		t.Helper()
		found := slices.DeleteFunc(a.OwnFindings(), func(f finding.Finding) bool { return f.ID != finding.GrantNotOpened })
		if (what == "" && len(found) > 0) || (what != "" && (len(found) != 1 || found[0].Fails != finding.EveryPart ||
			!strings.Contains(found[0].What, what) || !strings.Contains(found[0].Next, next))) {
			t.Errorf("%s: %+v", when, found)
		}
	}
	for range 40 {
		_ = m.runSpace.UseSpare(fill)
	}
	wantFinding("after periodic tasks lost all that they were given", "", "")
	for range 40 {
		_ = m.runSpace.Use(fill)
	}
	wantFinding("without a reserve", "reserve for grants is used up", "df -i /run")
	fillers, _ := filepath.Glob(run.Dir + "/filler*")
	for _, path := range fillers {
		if err := os.Remove(path); err != nil {
			t.Fatal(err)
		}
	}
	a.reconcile(t.Context())
	_ = fill()
	wantFinding("full again after the reserve was refilled", "", "")
	if err := a.Close(); err != nil { // its lock file is open for writing
		t.Fatal(err)
	}
	run.MakeReadOnly()
	wantFinding("read-only", "read-only", "remount,rw")
}
