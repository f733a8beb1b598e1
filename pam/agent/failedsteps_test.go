package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/hosttest"
)

func TestTimersDoNotMoveUntilTheExtensionAndItsSessionsAreInPlace(t *testing.T) {
	h := newManualHost(t, nil)
	first, root := h.grant("alice", "db-admin", 600), h.grant("alice", "root", 900)
	run := h.process(hosttest.AliceUID, "sudo --unknown")
	h.wantSession(sudoAccount("alice"), run, first, root)
	h.must(h.m.Units.Close(t.Context(), root.Stem())) // the run would have to move there
	h.extend(first, 600)
	h.wantTimers(first, first)
}

func TestExpiredGrantWhoseRulesStayDoesNotContinueUnderItsExtension(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-admin", 600)
	h.shell("postgres", first)
	second := h.extend(first, 600)
	repair := h.occupy(h.sudoersPath(first.Stem()))
	h.pass(601 * time.Second)
	h.extend(second, 600)
	if h.wantTimers(first, second); h.windows.find(first.Stem()).failedEnds == 0 {
		t.Error("the failure is not tried again")
	}
	repair()
	h.m.Clock.Pass(1200 * time.Second) // the loop misses the ends of both extensions
	h.step()
	h.pass(longPause)
	h.m.WantPresent(first.Stem(), false)
}

func TestWithholdingIsRepeatedUntilTheRulesAreGone(t *testing.T) {
	h := newManualHost(t, variants{"careful": func(r *policy.Role) { r.OnFinding = policy.OnFindingWithhold }})
	d := h.grant("alice", "careful", 600)
	repair := h.occupy(h.sudoersPath(d.Stem()))
	h.SetFindings(wayPast)
	h.step()
	repair()
	h.pass(longPause)
	if unit, _, windowFile := h.m.Present(d.Stem()); unit || !windowFile {
		t.Errorf("unit %v, window file %v", unit, windowFile)
	}
}

func TestRevisionIsRepeatedUntilAGroupIsTakenBack(t *testing.T) {
	h := newManualHost(t, nil)
	h.reviseDBAdmin(func(r *policy.Role) { r.Sudo, r.Groups = nil, []policy.UnixGroup{"logs", "www"} })
	h.grant("alice", "db-admin", 600)
	record := filepath.Join(h.m.Dir, "userdb", "alice:logs.membership")
	repair := h.occupy(record)
	h.reviseDBAdmin(withGroup)
	repair()
	h.must(os.WriteFile(record, []byte("{}"), 0o644))
	h.pass(longPause)
	h.m.wantMembers("once it can be removed", "alice:www")
}

func TestAgentDoesNotStartWithoutKnowingWhichUnitsExist(t *testing.T) {
	h := newManualHost(t, nil)
	h.must(h.Close())
	h.m.Units.Group += "/missing"
	if _, err := h.m.newAgent(h.clock, h.log); err == nil {
		t.Error("it started")
	}
	h.m.Units.Group = filepath.Dir(h.m.Units.Group)
}

func TestWindowThatRanOutOnTheBootClockDoesNotOpenAgain(t *testing.T) {
	h := newManualHost(t, nil)
	d := hosttest.DBAdminDossier("alice", "db1")(h.d)
	h.m.Clock.Stop()
	h.must(h.takeDossier(d))
	g, _ := h.ledger.Lookup(d.Stem())
	h.must(h.saveWindowFile(&window{end: clock.Deadline{Boot: h.clock.Boot()}}, g.Grant))
	if h.step(); h.m.Units.Has(d.Stem()) || strings.Contains(h.m.Log.String(), "grant open") {
		t.Error(h.m.Log)
	}
}

func TestNextAgentTakesBackTheGroupsThatItMayNotGive(t *testing.T) {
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
