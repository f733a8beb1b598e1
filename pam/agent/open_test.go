//go:build root

package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/sudoers"
	"pim-ssh/pam/system"
)

// occupy replaces a file with a directory, so that it cannot be read, written or removed.
func (h *manualHost) occupy(path string) (repair func()) {
	h.t.Helper()
	h.must(errors.Join(os.RemoveAll(path), os.MkdirAll(filepath.Join(path, "entry"), 0o700)))
	return func() { h.must(os.RemoveAll(path)) }
}

func (h *manualHost) pass(d time.Duration) {
	h.t.Helper()
	h.m.Clock.Pass(d)
	h.step()
}

func (h *manualHost) isOpen(d broker.Dossier) bool {
	open, _ := h.windows.state(d.Stem())
	return open != nil
}

func (h *manualHost) rulesOf(d broker.Dossier) string {
	rules, _ := os.ReadFile(h.sudoersPath(d.Stem()))
	return string(rules)
}

func (h *manualHost) reviseDBAdmin(edit func(*policy.Role)) {
	h.t.Helper()
	h.d.Chain = changeDBAdmin(h.d, edit)
	h.must(h.takePolicy(h.d.Chain.Proofs()[h.d.Chain.Ref().Revision-1]))
	h.step()
}

func (h *manualHost) wantTimers(unit, end broker.Dossier) {
	h.t.Helper()
	g, _ := h.ledger.Lookup(end.Stem())
	if got := h.m.Units.Windows[unit.Stem()].Until; got != g.Until {
		h.t.Errorf("the timers fire at %s, want %s\n%s", got, g.Until, h.m.Log)
	}
}

func (h *manualHost) wantIn(p *system.Peer, d broker.Dossier) {
	h.t.Helper()
	if unit, _, _ := system.GrantOfProcess(p.PID); unit != d.Stem() {
		h.t.Errorf("the process is in the unit %q, want %s\n%s", unit, d.Stem(), h.m.Log)
	}
}

func (h *manualHost) extend(d broker.Dossier, duration statement.Seconds) broker.Dossier {
	h.t.Helper()
	return h.give(h.d.Extension(d, duration, h.d.Keys["alice"], nil, "bob"))
}

func TestGrantIsNotActivatedUntilItsExpiryIsSaved(t *testing.T) {
	h := newManualHost(t, nil)
	for _, path := range []func(broker.Stem) string{h.windowFilePath, h.sudoersPath} {
		for _, role := range []statement.RoleName{"db-login", "db-admin"} {
			d := h.d.Dossier("alice", role, "db1", 600, h.d.Keys["alice"], "bob")
			h.m.Units.Sudoers = t.TempDir()
			repair := h.occupy(path(d.Stem()))
			if h.isOpen(h.give(d)) {
				t.Errorf("%s opened without %s", role, path(d.Stem()))
			}
			repair()
			h.step()
			if h.isOpen(d) {
				t.Error("it was tried again without a pause")
			}
			h.pass(longPause)
			if !h.isOpen(d) {
				t.Errorf("it stays closed\n%s", h.m.Log)
			}
		}
	}
	h.must(os.RemoveAll(filepath.Join(h.config.RunDir, openDir)))
	if h.isOpen(h.grant("alice", "db-login", 600)) {
		t.Error("it opened without the directory of window files")
	}
}

func TestPolicyRevisionUpdatesSudoRulesOfActiveGrant(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	for _, c := range []struct {
		edit func(*policy.Role)
		want string
	}{
		{withRule("postgres", "/usr/bin/id"), "/usr/bin/id"},
		{withRule("postgres", "/usr/bin/du"), "/usr/bin/du"},
		{withRule("backup", "/usr/bin/du"), "backup"},
		{func(r *policy.Role) { r.SudoFrom = "postgres" }, "\npostgres "},
	} {
		h.reviseDBAdmin(c.edit)
		if !strings.Contains(h.rulesOf(d), c.want) {
			t.Errorf("want %q in the rules:\n%s", c.want, h.rulesOf(d))
		}
	}
	h.reviseDBAdmin(func(r *policy.Role) {
		r.SudoFrom = ""
		r.Sudo = nil
		r.Groups = []policy.UnixGroup{"logs", "www"}
	})
	h.m.wantMembers("two groups", "alice:logs", "alice:www")
	if h.rulesOf(d) != "" {
		t.Error("the rules stay")
	}
	h.reviseDBAdmin(withGroup)
	h.m.wantMembers("one group", "alice:www")
}

func TestSudoRulesOfASuspendedGrantAreRemovedIfPAMWouldNotBlockThem(t *testing.T) {
	h := newManualHost(t, nil)
	strict := h.grant("alice", "db-strict", 900)
	wantRules := func(when string, want bool) {
		t.Helper()
		h.step()
		if (h.rulesOf(strict) != "") != want {
			t.Errorf("%s: want rules %v\n%s", when, want, h.m.Log)
		}
	}
	h.must(h.takeBeat(h.clock.Now()))
	wantRules("after a contact", true)
	h.grant("alice", "db-login", 900)
	h.grant("erin", "db-admin", 900)
	h.pass(20 * time.Second)
	wantRules("stale, so that PAM can say why", true)
	other := h.grant("alice", "db-admin", 600)
	wantRules("stale, beside another grant", false)
	h.must(h.takeBeat(h.clock.Now()))
	wantRules("after the next contact", true)
	h.SetFindings([]finding.Finding{{Kind: "widens", Withholds: "sudo_rules"}})
	wantRules("while sudo does not ask PAM", false)
	h.writeRulesFile = func(sudoers.Tools, context.Context, string, broker.Grant) error {
		t.Error("rules are written while sudo does not ask PAM")
		return nil
	}
	if late := h.grant("erin", "db-admin", 600); h.rulesOf(other) != "" || !h.isOpen(late) {
		t.Error("a grant has rules while sudo does not ask PAM, or allows no login")
	}
}

func TestExpiryTimersAreSetToEndOfLastValidExtension(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	shell := h.shell("postgres", first)
	short := h.extend(first, 300)
	long := h.extend(first, 600)
	h.extend(first, 200)
	h.wantTimers(first, long)
	h.revoke(long)
	h.m.Units.OpenError = errors.New("systemd is reloading")
	h.step()
	h.m.Units.OpenError = nil
	h.pass(2 * shortPause)
	h.wantTimers(first, short)

	h.ledger.SetCopied(true)
	third := h.extend(short, 600)
	h.wantTimers(first, short) // a host that has stopped granting prolongs nothing more
	h.ledger.SetCopied(false)
	h.pass(601 * time.Second)
	h.wantTimers(first, third)
	if h.isOpen(first) || h.rulesOf(first) != "" {
		t.Error("the expired grant still starts sessions")
	}
	h.pass(400 * time.Second)
	h.testAgent = h.m.restart(h.testAgent)
	h.step()
	h.wantIn(shell, first)
	h.wantTimers(first, third)
	h.m.WantPresent(short.Stem(), false) // it has no session

	h.revoke(third)
	h.step()
	h.wantIn(shell, first) // it gets the notice and a hang-up first, like any revoked session
	h.pass(10 * time.Second)
	h.m.WantPresent(first.Stem(), false)
}

func TestUnusableExtensionDoesNotPostponeTheExpiryTimers(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	h.block(h.d, "gwen")
	h.give(h.d.Extension(first, 600, h.d.Keys["alice"], nil, "gwen"))
	h.wantTimers(first, first)
	h.give(h.d.ExtensionBy("erin", first, 600, h.d.Keys["erin"], nil, "bob"))
	h.wantTimers(first, first)
	h.must(h.ledger.EndExpired(h.extend(first, 600).Stem())) // the clock was set past its end, and back
	h.step()
	h.wantTimers(first, first)
	unreadable := h.d.Extension(first, 600, h.d.Keys["alice"], nil, "bob")
	h.occupy(h.windowFilePath(unreadable.Stem()))
	h.give(unreadable)
	h.wantTimers(first, first)
	h.revoke(unreadable)
	h.must(os.RemoveAll(filepath.Join(h.config.RunDir, openDir)))
	h.extend(first, 600)
	h.wantTimers(first, first)
}

func TestSudoRunUnderTwoGrantsIsPlacedInUnitThatEndsFirst(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	root := h.grant("alice", "root", 900)
	run := h.process(hosttest.AliceUID, "sudo --unknown")
	h.wantSession(sudoAccount("alice"), run, first, root)
	second := h.extend(first, 600)
	h.wantIn(run, root)
	h.revoke(second)
	h.step()
	h.wantIn(run, first)

	h.revoke(root)
	h.step()
	h.pass(10 * time.Second)
	unit, _ := h.cgroupOf(first.Stem())
	if pids, _ := unit.PIDs(); len(pids) > 0 || len(h.sessions.list()) > 0 || !h.isOpen(first) {
		t.Errorf("after the other grant was revoked: processes %v, sessions %v", pids, h.sessions.list())
	}
}

func TestSuspendedGrantHasNoUnitOrSudoRulesUntilBypassIsFixed(t *testing.T) {
	h := newManualHost(t, variants{"careful": func(r *policy.Role) { r.OnFinding = policy.OnFindingWithhold }})
	first := h.grant("alice", "careful", 600)
	for range 2 {
		h.SetFindings(bypassFindings)
		h.step()
		if h.m.Units.Has(first.Stem()) || h.rulesOf(first) != "" {
			t.Error("it stays during the bypass")
		}
		h.SetFindings(nil)
		h.step()
		h.m.WantPresent(first.Stem(), true)
	}
	h.shell("postgres", first)
	h.extend(first, 600)
	h.pass(601 * time.Second)
	h.SetFindings(bypassFindings)
	h.step()
	h.pass(10 * time.Second)
	h.m.WantPresent(first.Stem(), false)
}

func TestRelabelledHostEndsTheGrantsOfItsOldLabels(t *testing.T) {
	for _, whileDown := range []bool{false, true} {
		h := newManualHost(t, nil)
		d := h.grant("alice", "db-admin", 600)
		next := hosttest.NextRevision(h.d, func(doc *policy.Document) {
			doc.HostLabels = []policy.HostLabels{{Hosts: []statement.HostName{"db1"}, Labels: map[string]string{"tier": "web"}}}
		})
		h.must(h.takePolicy(next.Proofs()[1]))
		if whileDown {
			h.m.restart(h.testAgent)
		} else {
			h.step()
		}
		h.m.WantPresent(d.Stem(), false)
	}
}

func TestAgentFailsToStartIfRevokedSudoRulesCannotBeRemoved(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	h.occupy(h.sudoersPath(d.Stem()))
	h.revoke(d)
	h.must(h.Close())
	if _, err := h.m.newAgent(h.clock, h.log); err == nil {
		t.Error("it answers although sudo still reads the rules of a revoked grant")
	}
}

func TestSudoIsRefusedWhileOldRulesCannotBeRemoved(t *testing.T) {
	h := newManualHost(t, nil)
	h.grant("alice", "db-admin", 600)
	root := h.grant("alice", "root", 600)
	h.occupy(h.sudoersPath(root.Stem()))
	h.revoke(root)
	h.step()
	h.wantRefusal(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo id"), "cannot remove the sudo rules")
}

func TestAnyChangeToActiveGrantsRightsIsDetected(t *testing.T) {
	rule := func(as statement.Account, command policy.Command) broker.Grant {
		return broker.Grant{Sudo: []policy.SudoRule{{As: as, Commands: []policy.Command{command}}}}
	}
	all := rule("root", policy.All)
	if sameRules(all, rule("dba", policy.All)) || sameRules(all, rule("root", "/bin/id")) {
		t.Error("a changed sudo rule leaves the host as it is")
	}
	for name, changed := range map[string]broker.Grant{"end": {Until: 1}, "account": {Account: "zoe"},
		"root_equivalent": {RootEquivalent: true}, "record": {Record: policy.RecordRequired}} {
		if sameRules(broker.Grant{}, changed) {
			t.Errorf("a new %s leaves the host as it is", name)
		}
	}
}

func TestFindingBlocksNewGroupMembershipsButKeepsExistingOnes(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	h.grant("alice", "www", 600)
	h.SetFindings([]finding.Finding{{Kind: "widens", Withholds: "groups"}})
	h.grant("erin", "www", 600)
	h.m.wantMembers("during the finding", "alice:www")
}

func TestGrantTeardownStaysPendingWhileGroupRemovalFails(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	d := h.grant("alice", "www", 600)
	repair := h.occupy(filepath.Join(h.m.Dir, "userdb", "alice:www.membership"))
	h.revoke(d)
	h.step()
	if !h.m.Units.Has(d.Stem()) {
		t.Error("the timers, which would try again, are gone")
	}
	repair()
	h.pass(longPause)
	h.m.WantPresent(d.Stem(), false)
}

func TestSudoIsRefusedIfAnyRuleThatItMayHaveUsedIsGone(t *testing.T) {
	var removed removedRules
	grant := func(c policy.Command) broker.Grant {
		return broker.Grant{Account: "alice", Sudo: []policy.SudoRule{{As: "root", Commands: []policy.Command{c}}}}
	}
	removed.addAt(grant("/usr/bin/id"), 20)
	removed.addAt(grant("/usr/bin/du"), 10)
	removed.before = 15
	all := removed.lastRemoval("alice", nil)
	withID := removed.lastRemoval("alice", []right{{"root", "/usr/bin/id"}})
	if all != 20 || withID != 15 {
		t.Errorf("the last removals are %d and %d", all, withID)
	}
}

func TestRestartedAgentTearsDownEndedGrantsBeforeServingQueries(t *testing.T) {
	h := newManualHost(t, nil)
	revoked := h.grant("alice", "db-admin", 600)
	expired := h.grant("erin", "db-admin", 600)
	h.extend(revoked, 600)
	h.revoke(revoked)
	h.must(h.ledger.EndExpired(expired.Stem())) // the clock was set past its end, and back
	h.m.restart(h.testAgent)
	h.m.WantPresent(revoked.Stem(), false)
	h.m.WantPresent(expired.Stem(), false)
}

func TestGrantIsTornDownIfExpiredOrItsProofIsDeleted(t *testing.T) {
	h := newManualHost(t, nil)
	removed := h.grant("alice", "db-admin", 600)
	expired := h.grant("erin", "db-admin", 600)
	h.extend(removed, 600)
	h.config.AgentDir.DropDossier(removed.Stem())
	h.must(errors.Join(h.ledger.Reload(), h.ledger.EndExpired(expired.Stem())))
	h.step()
	h.m.WantPresent(removed.Stem(), false)
	h.m.WantPresent(expired.Stem(), false)
}
