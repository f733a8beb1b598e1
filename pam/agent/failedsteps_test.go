//go:build root

package agent

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/groups"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/system"
)

func TestExpiryTimersAreNotExtendedUntilSessionsAreInTheRightUnit(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	root := h.grant("alice", "root", 900)
	run := h.process(hosttest.AliceUID, "sudo --unknown")
	h.wantSession(sudoAccount("alice"), run, first, root)
	h.must(h.m.Units.Close(t.Context(), root.Stem())) // the run would have to move there
	h.extend(first, 600)
	h.wantTimers(first, first)
}

func TestExpiredGrantIsNotExtendedFurtherIfSudoRuleRemovalFails(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	h.shell("postgres", first)
	second := h.extend(first, 600)
	repair := h.occupy(h.sudoersPath(first.Stem()))
	h.pass(601 * time.Second)
	h.extend(second, 600)
	h.wantTimers(first, second)
	if h.windows.find(first.Stem()).failedEnds == 0 {
		t.Error("the failure is not tried again")
	}
	repair()
	h.m.Clock.Pass(1200 * time.Second) // the loop misses the ends of both extensions
	h.step()
	h.pass(longPause)
	h.m.WantPresent(first.Stem(), false)
}

func TestSuspendingGrantIsRetriedUntilItsSudoRulesAreRemoved(t *testing.T) {
	h := newManualHost(t, variants{"careful": func(r *policy.Role) { r.OnFinding = policy.OnFindingWithhold }})
	d := h.grant("alice", "careful", 600)
	repair := h.occupy(h.sudoersPath(d.Stem()))
	h.SetFindings(bypassFindings)
	h.step()
	repair()
	h.pass(longPause)
	if unit, _, windowFile := h.m.Present(d.Stem()); unit || !windowFile {
		t.Errorf("unit %v, window file %v", unit, windowFile)
	}
}

func TestGroupRemovalAfterPolicyChangeIsRetriedUntilItSucceeds(t *testing.T) {
	h := newManualHost(t, nil)
	h.reviseDBAdmin(func(r *policy.Role) {
		r.Sudo = nil
		r.Groups = []policy.UnixGroup{"logs", "www"}
	})
	h.grant("alice", "db-admin", 600)
	record := filepath.Join(h.m.Dir, "userdb", "alice:logs.membership")
	repair := h.occupy(record)
	h.reviseDBAdmin(withGroup)
	repair()
	h.must(os.WriteFile(record, []byte("{}"), 0o644))
	h.pass(longPause)
	h.m.wantMembers("once it can be removed", "alice:www")
}

func TestAgentFailsToStartIfItCannotListGrantUnits(t *testing.T) {
	h := newManualHost(t, nil)
	h.must(h.Close())
	h.m.Units.Group += "/missing"
	if _, err := h.m.newAgent(h.clock, h.log); err == nil {
		t.Error("it started")
	}
	h.m.Units.Group = filepath.Dir(h.m.Units.Group)
}

func TestGrantThatExpiredByUptimeIsNotReactivated(t *testing.T) {
	h := newManualHost(t, nil)
	d := hosttest.DBAdminGrant("alice", "db1")(h.d)
	h.m.Clock.Stop()
	h.must(h.takeGrant(d))
	g, _ := h.ledger.Lookup(d.Stem())
	h.must(h.saveWindowFile(&window{end: clock.Deadline{Boot: h.clock.Boot()}}, g.Grant))
	h.step()
	if h.m.Units.Has(d.Stem()) || strings.Contains(h.m.Log.String(), "grant open") {
		t.Error(h.m.Log)
	}
}

func TestRestartedAgentRemovesGroupsIfApproverWasBlocked(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	h.grant("alice", "www", 600)
	h.block(h.d, "bob")
	h.testAgent = h.m.restart(h.testAgent)
	h.step()
	h.m.wantMembers("after its approver was blocked")
}

func TestRevokedGrantDoesNotContinueUnderItsExtension(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	h.extend(first, 600)
	h.revoke(first)
	h.step()
	h.m.WantPresent(first.Stem(), false)
}

func TestAgentFailsToStartIfItCannotCleanUpLeftoverGrants(t *testing.T) {
	for _, paths := range [][]string{
		{"run/leave.sh"},
		{"run/open/" + string(stemForTests) + ".json"},
		{"userdb/alice:www.membership", "run/members/alice/www"},
	} {
		h := newManualHost(t, nil)
		h.must(h.Close())
		h.occupy(filepath.Join(h.m.Dir, paths[0]))
		for _, dir := range paths[1:] {
			h.must(os.MkdirAll(filepath.Join(h.m.Dir, dir), 0o755))
		}
		if _, err := h.m.newAgent(h.clock, h.log); err == nil {
			t.Errorf("it started despite %s", paths[0])
		}
	}
}

func TestStrayFileInGroupMembersDirIsNotMistakenForGrant(t *testing.T) {
	h := newManualHost(t, nil)
	h.occupy(filepath.Join(h.config.RunDir, groups.MembersDir, "erin", "logs"))
	h.m.restart(h.testAgent)
	h.wantLogged("cleaning up a grant", 0)
}

func TestExtensionWithCorruptStateFileIsIgnored(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.d.Dossier("alice", "db-login", "db1", 600, h.d.Keys["alice"], "bob")
	second := h.d.Extension(first, 600, h.d.Keys["alice"], nil, "bob")
	h.m.WriteFile(h.windowFilePath(second.Stem()), "{", 0o600)
	h.must(h.takeGrant(second))
	h.wantTimers(h.give(first), first)
	if g := h.grantOf(second); h.saveExtension(&g.Grant) == nil {
		t.Error("the damaged file was replaced")
	}
}

func TestExpiryTimersAreNotExtendedIfExtensionCannotBeSaved(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-login", 600)
	second := h.d.Extension(first, 600, h.d.Keys["alice"], nil, "bob")
	file := h.windowFilePath(second.Stem())
	h.must(errors.Join(h.takeGrant(second), os.RemoveAll(filepath.Dir(file))))
	extension := h.grantOf(second).Grant
	for range 2 {
		if _, err := h.startUnit(t.Context(), h.windows.find(first.Stem()), h.grantOf(first).Grant,
			h.clock.Deadline(extension.Until), &extension); err == nil {
			t.Error("no error")
		}
		h.wantTimers(first, first)
	}
	h.must(os.Mkdir(filepath.Dir(file), 0o700))
	h.step()
	h.wantTimers(first, second)
	if _, err := os.Stat(file); err != nil {
		t.Error(err)
	}
}

func TestExpiryTimersAreNotExtendedIfASessionsStateCannotBeSaved(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	root := h.grant("alice", "root", 900)
	h.wantSession(sudoAccount("alice"), h.process(hosttest.AliceUID, "sudo --unknown"), first, root)
	h.occupy(filepath.Join(h.sessions.dir, h.sessions.list()[0].Name()+".json"))
	h.extend(first, 600)
	h.wantTimers(first, first)
}

func TestRevokedExtensionAddsNoSessionTimeEvenIfSystemdFails(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-login", 600)
	h.revoke(h.extend(first, 600))
	h.m.Units.OpenError = io.EOF
	h.step()
	if got := h.wantSession(h.loginWith("postgres", first), h.process(0, "sshd"), first); got.Seconds > 600 {
		t.Errorf("%+v", got)
	}
}

func TestHandoverFromGrantToExtensionIsRetriedUntilItSucceeds(t *testing.T) {
	h := newManualHost(t, variants{"www": withGroup})
	first := h.grant("alice", "www", 600)
	second := h.extend(first, 600)
	w := h.windows.find(first.Stem())
	g := h.grantOf(first).Grant
	want := func(when string, continues, fails bool) {
		t.Helper()
		if got, err := h.continueUnderExtension(t.Context(), w, g); got != continues || (err != nil) != fails {
			t.Errorf("%s: %v, %v", when, got, err)
		}
	}
	h.shell("postgres", first)
	h.m.Clock.Pass(601 * time.Second)
	repair := h.occupy(filepath.Join(h.config.RunDir, groups.MembersDir, "alice", "www", string(first.Stem())))
	want("while its group stays", true, true)
	repair()
	h.m.Units.OpenError = io.EOF
	want("while systemd fails", true, true)
	h.m.Units.OpenError = nil
	want("in the end", true, false)
	h.m.Units.OpenError = io.EOF
	want("once it is done", true, false)
	h.m.Clock.Pass(h.clock.Remaining(h.windows.find(second.Stem()).end))
	want("at the extension's end", false, false)
}

func TestRestartedAgentDropsGrantThatExpiredOrHasCorruptStateFile(t *testing.T) {
	h := newManualHost(t, nil)
	alone := h.grant("alice", "db-login", 300)
	first := h.grant("alice", "db-login", 600)
	damaged := h.grant("alice", "db-login", 1200)
	second := h.extend(first, 300)
	h.extend(damaged, 600)
	h.m.WriteFile(h.windowFilePath(damaged.Stem()), "{", 0o600)
	for i, c := range []struct{ grant, atEndOf broker.Dossier }{{alone, alone}, {first, second}, {damaged, second}} {
		h.m.Clock.Pass(h.clock.Remaining(h.windows.find(c.atEndOf.Stem()).end))
		if _, err := h.keepUntil(h.grantOf(c.grant)); err == nil {
			t.Errorf("grant %d is kept", i)
		}
	}
}

func TestSessionMovesOnlyBetweenUnitsOfStillActiveGrants(t *testing.T) {
	h := newManualHost(t, nil)
	long := h.grant("alice", "db-login", 900).Stem()
	short := h.grant("alice", "db-login", 600)
	want := func(when string, in, other, unit broker.Stem) {
		t.Helper()
		if got := h.firstToEnd(system.Session{Stem: in, Grants: []broker.Stem{in, other}}); got != unit {
			t.Errorf("%s: it belongs in %s, want %s", when, got, unit)
		}
	}
	want("both continue", long, short.Stem(), short.Stem())
	want("the other is unknown", long, stemForTests, long)
	want("its own is unknown", stemForTests, long, stemForTests)
	for _, gone := range []broker.Stem{long, short.Stem()} {
		h.windows.find(gone).onMachine = false
		want("one has been removed", long, short.Stem(), long)
		h.windows.find(gone).onMachine = true
	}
	h.revoke(short)
	want("the other is revoked", long, short.Stem(), long)
}

func TestHostRetriesShorteningExpiryTimersEvenAfterItStopsGranting(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-login", 600)
	second := h.extend(first, 600)
	h.ledger.SetCopied(true)
	h.revoke(second)
	h.m.Units.OpenError = io.EOF
	h.step()
	h.wantLogged("cannot activate a grant", 1)
	w := h.windows.find(first.Stem())
	g := h.grantOf(first).Grant
	elsewhere := h.Snapshot()
	elsewhere.Host.Name = "db2"
	if h.mayHaveLateTimers(elsewhere, w, g) || h.mayHaveLateTimers(h.Snapshot(), &window{stem: w.stem}, g) {
		t.Error("timers are to be set for another host's grant, or for one that was never set up")
	}
	h.m.Units.OpenError = nil
	h.pass(longPause)
	h.wantTimers(first, first)
}

func TestShorteningExpiryTimersRemovesOutdatedSudoRules(t *testing.T) {
	h := newManualHost(t, nil)
	for name, c := range map[string]struct {
		change           func(w *window, g *broker.Grant)
		fails, rulesStay bool
	}{
		"a shorter window": {func(_ *window, g *broker.Grant) { g.Until -= 100 }, false, false},
		"no window file": {func(w *window, g *broker.Grant) {
			h.must(os.Remove(h.windowFilePath(w.stem)))
		}, false, false},
		"a damaged window file": {func(w *window, _ *broker.Grant) {
			h.m.WriteFile(h.windowFilePath(w.stem), "{", 0o600)
		}, true, true},
		"rules that cannot be removed": {func(w *window, g *broker.Grant) {
			g.Until -= 100
			h.occupy(h.sudoersPath(w.stem))
		}, true, true},
	} {
		d := h.grant("alice", "db-admin", 600)
		w := h.windows.find(d.Stem())
		g := h.grantOf(d).Grant
		c.change(w, &g)
		err := h.correctTimers(t.Context(), w, g)
		if _, hasRules, _ := h.m.Present(w.stem); (err != nil) != c.fails || hasRules != c.rulesStay {
			t.Errorf("%s: %v, rules %v", name, err, hasRules)
		}
	}
	d := h.grant("alice", "db-login", 600)
	w := h.windows.find(d.Stem())
	h.m.Clock.Pass(h.clock.Remaining(w.end))
	h.must(h.correctTimers(t.Context(), w, h.grantOf(d).Grant))
	if h.grantOf(d).Tombstone == nil {
		t.Error("a window that has run out is not ended")
	}
}

func TestShortenedGrantGetsNewTimersEvenIfReactivationFails(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	h.must(os.RemoveAll(filepath.Dir(h.windowFilePath(d.Stem()))))
	d.Decisions = append(d.Decisions, h.d.Approve("bob", d.Request, func(d *statement.Decision) { d.Duration = 300 }))
	h.m.Units.OpenError = errors.New("systemd is busy")
	h.give(d)
	h.wantLogged("systemd is busy", 1)
	h.m.Units.OpenError = nil
	h.pass(longPause)
	h.wantLogged("cannot activate a grant", 2)
	h.wantTimers(d, d)
	if _, hasRules, _ := h.m.Present(d.Stem()); hasRules {
		t.Error("the sudo rules of the longer window are still there")
	}
	if next := h.grant("alice", "db-login", 600); h.m.Units.Has(next.Stem()) {
		t.Error("a new grant has a unit but no window file")
	}
}
