//go:build root

package ledger

import (
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/watch"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/report"
	"pim-ssh/pam/storage"
)

// testLedger is a ledger with its receiver and a real reporter. The test acts as the broker and as the agent's loop.
type testLedger struct {
	*Ledger
	*Receiver
	machine  *hosttest.Machine
	reporter *report.Reporter
}

func configOf(m *hosttest.Machine) Config {
	return Config{AgentDir: m.AgentDir(), RunDir: filepath.Join(m.Dir, "run"), EnforcingDir: filepath.Join(m.Dir, "enforcing"),
		MachineID: hosttest.MachineID, BootID: m.BootID, Limits: DefaultLimits(), Clock: m.Clock.Clock(), Random: rand.Reader,
		Log: m.Log.Logger(), KeyFetcher: m.KeyFetcher()}
}

func openLedger(m *hosttest.Machine) *testLedger {
	m.T.Helper()
	l, err := Open(configOf(m))
	if err != nil {
		m.T.Fatal(err)
	}
	m.T.Cleanup(func() { _ = l.Close() })
	reporter, err := report.New(report.Config{Host: l, Identity: l.enrolment.Identity, AgentDir: l.agentDir, Clock: l.clock, Log: l.log})
	if err != nil {
		m.T.Fatal(err)
	}
	return &testLedger{l, l.NewReceiver(reporter, func(statement.Restore, uint64) {}), m, reporter}
}

// reopen closes the ledger and opens it again, as a restart of the agent does.
func (l *testLedger) reopen() *testLedger {
	_ = l.Close()
	return openLedger(l.machine)
}

// runLoop makes the calls to the ledger that the agent's loop makes when no grant is open on the machine. It repeats
// them until the ledger has no more changes.
func (l *testLedger) runLoop() {
	for l.changed.Set(); len(l.changed) > 0; {
		<-l.changed
		l.Maintain()
		for _, stem := range l.Stems() {
			if g, _ := l.Lookup(stem); g.IsOver(l.clock.Now()) {
				if err := l.EndExpired(stem); err != nil {
					l.machine.T.Fatal(err)
				}
				l.MarkReported(stem)
			}
		}
		l.Prune(nil)
	}
}

// wantOpens checks that the ledger lets the agent open a grant now exactly if want is true.
func (l *testLedger) wantOpens(stem broker.Stem, want bool) {
	l.machine.T.Helper()
	g, err := l.Proved(stem)
	if err == nil {
		err = l.Snapshot().MayOpen(g.Grant)
	}
	if (err == nil) != want {
		l.machine.T.Errorf("%s: want it to open: %v; got %v\n%s", stem, want, err, l.machine.Log)
	}
}

// reported returns the reports that have been queued so far.
func (l *testLedger) reported() []statement.Report {
	l.reporter.Flush()
	return l.machine.Reports()
}

func (l *testLedger) logHead() statement.LogHead {
	head, _ := l.SeenAuditLog()
	return head
}

// beatOf returns a heartbeat frame with the machine's own time.
func beatOf(m *hosttest.Machine) watch.Frame {
	return watch.Frame{Beat: statement.TimeOf(m.Clock.Wall())}
}

func TestAStateDirectoryThatWasCopiedFromAnotherMachineIsRefused(t *testing.T) {
	c := configOf(hosttest.NewMachine(t, brokertest.New(t, nil)))
	c.MachineID = HashMachineID("m2")
	if l, err := Open(c); err == nil {
		t.Error("another machine took the spool", l.Close())
	}
}

func TestSecondAgentCannotOpenSameStateDirectory(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	first := openLedger(m)
	if _, err := Open(configOf(m)); err == nil || !strings.Contains(err.Error(), "another pim-hostd") {
		t.Errorf("beside the first: %v", err)
	}
	first.reopen()
}

// Each reason stops starts by itself, and taking one back leaves the others.
func TestClearingOneReasonToStopGrantingLeavesTheOthers(t *testing.T) {
	m := hosttest.NewMachine(t, brokertest.New(t, nil))
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(m.Deployment))
	l := openLedger(m)
	for reason := range sudoUnsafe {
		l.setStop(reason, errors.New("it holds"))
		l.wantOpens(stem, false)
		if reason > 0 {
			l.setStop(reason-1, nil)
			l.wantOpens(stem, false)
		}
	}
	l.setStop(sudoUnsafe-1, nil)
	l.SetSudoError(errors.New("sudo is too old"))
	g, _ := l.Lookup(stem)
	if s := l.Snapshot(); s.MayOpen(g.Grant) != nil || s.WhyWithheld(finding.Logins, g.Scope) != nil || s.WhyWithheld(finding.Sudo, g.Scope) == nil {
		t.Errorf("an old sudo must stop sudo alone: stopped by %v, sudo by %v", s.Stopped, s.SudoError)
	}
}

func TestMissingPolicyRevisionStopsGrantingUntilRecovered(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	s := m.AgentDir()
	two := hosttest.NextRevision(deployment, func(doc *policy.Document) { doc.Operators = []statement.Person{"dave", "gwen"} })
	if err := s.PutPolicy(two); err != nil {
		t.Fatal(err)
	}
	m.LoadAgentDir()
	for _, name := range storage.HistoryFiles {
		s.Discard(name)
	}
	if err := os.Remove(s.Path(storage.PolicyDir, storage.PolicyName(2))); err != nil {
		t.Fatal(err)
	}
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	m.StoreGrant(d)
	a := openLedger(m)
	if a.Snapshot().Stopped == nil {
		t.Fatal("granting goes on under the older revision")
	}
	a.runLoop()
	if g := a.Find(func(broker.Grant) bool { return true }); len(g) != 1 || a.Snapshot().MayStart(g[0].Grant) == nil {
		t.Error("a start is allowed while a revision is missing")
	}
	if err := a.takePolicy(two.Proofs()[1]); err != nil || a.Snapshot().Stopped != nil {
		t.Errorf("the revision is back: %v, halt %v", err, a.Snapshot().Stopped)
	}
}

func TestEndedGrantStaysEndedIfItsProofFileIsReplaced(t *testing.T) {
	deployment := brokertest.New(t, nil)
	m := hosttest.NewMachine(t, deployment)
	d := deployment.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob")
	ended := d
	ended.Ended = &broker.Ended{How: broker.EndedByReturn, At: brokertest.Now()}
	m.StoreGrant(ended)
	m.LoadAgentDir()
	m.StoreGrant(d)
	a := openLedger(m)
	a.runLoop()
	a.wantOpens(d.Stem(), false)
}

func TestLedgerCannotBeOpenedWithoutTheHostsKeyOrEnrolmentFile(t *testing.T) {
	for _, file := range []string{"identity", storage.EnrolmentFile} {
		c := configOf(hosttest.NewMachine(t, brokertest.New(t, nil)))
		if err := os.Remove(c.AgentDir.Path(file)); err != nil {
			t.Fatal(err)
		}
		if l, err := Open(c); err == nil {
			t.Errorf("it opened without %s (%v)", file, l.Close())
		}
	}
}

func TestClonedHostRefusesGrantsWhileOriginalRuns(t *testing.T) {
	h := newAgingHost(t)
	d := h.grant("alice")
	for _, isCopy := range []bool{true, false} {
		h.SetCopied(isCopy)
		h.wantOpens(d.Stem(), !isCopy)
	}
	if h.SetSudoError(ErrCopy) != nil || h.SetSudoError(nil) != ErrCopy {
		t.Error("the agent does not learn that sudo has changed")
	}
}

func TestHostKeepsEnforceOrObserveModeWhileDiskHangs(t *testing.T) {
	for _, enforces := range []bool{false, true} {
		h := newAgingHost(t)
		if enforces {
			h.m.Enforce()
		}
		h.restart()
		release := make(chan struct{})
		h.enforcingDisk.Patience = 1
		_ = h.enforcingDisk.Do(func() error { <-release; return nil })
		if h.IsEnforcing() != enforces {
			t.Errorf("while the disk hangs, want enforcing %v", enforces)
		}
		close(release)
		h.restart()
		if h.IsEnforcing() != enforces {
			t.Errorf("want enforcing %v", enforces)
		}
	}
}

func TestReloadingStateCanRemoveAccessButNeverRestoreIt(t *testing.T) {
	h := newAgingHost(t)
	dropped := h.grant("alice")
	revoked := h.revoke(h.grant("erin"))
	newest := h.Snapshot().NewestTime
	contact := h.clock.Now() - 100
	h.agentDir.DropDossier(dropped.Stem())
	h.agentDir.DropDossier(revoked.Stem())
	h.must(errors.Join(h.agentDir.PutTime(storage.NewestTimeFile, newest-100), h.agentDir.PutTime(storage.ContactFile, contact),
		h.Reload()))
	h.wantOpens(dropped.Stem(), false)
	h.agentDir.Discard(storage.ContactFile)
	h.must(h.Reload())
	if s := h.Snapshot(); s.NewestTime != newest || s.Contact.Wall != contact {
		t.Errorf("the newest time is %s, the last contact %s", s.NewestTime, s.Contact.Wall)
	}
	if g, _ := h.Lookup(revoked.Stem()); g.Refused != nil {
		t.Errorf("the revoked grant no longer says whose it was: %v", g.Refused)
	}

	h.must(h.takePolicy(hosttest.NextRevision(h.d, replaceBroker).Proofs()[1]))
	for _, name := range storage.HistoryFiles {
		h.agentDir.Discard(name)
	}
	for _, lose := range [][2]string{{"policy/" + storage.PolicyName(2), "older"},
		{storage.EnrolmentFile, "not enrolled"}} {
		h.agentDir.Discard(lose[0])
		if err := h.Reload(); err == nil || !strings.Contains(err.Error(), lose[1]) {
			t.Errorf("without %s: %v", lose[0], err)
		}
		h.wantRevision(t, 2)
	}
}

func TestNewRevisionDoesNotResumeGrantingAfterAForkOrALostRevision(t *testing.T) {
	for _, isFork := range []bool{true, false} {
		h := newAgingHost(t)
		two := hosttest.NextRevision(h.d, replaceBroker)
		other := hosttest.NextRevision(h.d, replaceBroker)
		h.d.Chain = two
		three := hosttest.NextRevision(h.d, func(*policy.Document) {})
		h.must(h.takePolicy(two.Proofs()[1]))
		if isFork {
			h.must(h.takePolicy(other.Proofs()[1]))
		} else {
			h.must(h.agentDir.PutJSON(statement.PolicyRef{Revision: 9, Hash: two.Ref().Hash}, storage.NewestPolicyFile))
		}
		h.must(h.takePolicy(three.Proofs()[2]))
		if h.Snapshot().Stopped == nil {
			t.Errorf("fork %v: granting continues", isFork)
		}
	}
}
