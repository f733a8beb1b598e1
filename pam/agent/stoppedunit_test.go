//go:build root

package agent

import (
	"errors"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/pam/hosttest"
)

func (h *manualHost) stopTimers(d broker.Dossier) {
	delete(h.m.Units.Windows, d.Stem())
	h.m.Units.Changed.Store(true)
}

func TestHostIsNotReadyUntilStoppedExpiryTimersAreRestored(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	h.stopTimers(d)
	h.checkUnit(h.Snapshot(), h.windows.of(d.Stem()))
	if h.unopenedFinding() == nil {
		t.Error("the host is ready before the repair")
	}
	h.m.Units.OpenError = errors.New("systemd refuses")
	h.step()
	h.wantRefusal(h.loginWith("postgres", d), h.process(0, "sshd"), "still setting up")
	if h.unopenedFinding() == nil {
		t.Error("the host is ready although the repair failed")
	}
	h.m.Units.OpenError = nil
	h.m.Clock.Pass(longPause)
	h.step()
	h.shell("postgres", d)
	if found := h.unopenedFinding(); found != nil {
		t.Error(found)
	}
}

func TestStoppedExpiryTimersAreRestoredToExtensionsEndTime(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 60)
	h.shell("postgres", d)
	extension := h.give(h.d.Extension(d, 600, h.d.Keys["alice"], nil, "bob"))
	h.m.Clock.Pass(70 * time.Second)
	h.step()
	h.stopTimers(d)
	h.step()
	if got, want := h.m.Units.Windows[d.Stem()].Until, h.grantOf(extension).Until; got != want {
		t.Errorf("the timers are set for %v, want %v", got, want)
	}
	h.wantLogged("must be set up again", 1)
}

func TestExpiryTimersThatAlreadyFiredAreNotReportedMissing(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 60)
	h.m.Clock.Pass(70 * time.Second)
	h.stopTimers(d)
	h.step()
	h.wantLogged("must be set up again", 0)
}

func TestLoginWorksAfterGrantUnitIsRestarted(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	cgroup, _ := h.m.Units.Cgroup(d.Stem())
	for _, dir := range cgroup.Dirs {
		hosttest.RemoveTree(t, dir)
	}
	h.must(cgroup.Make())
	h.shell("postgres", d)
}
