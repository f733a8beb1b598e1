//go:build root

package agent

import (
	"context"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/expiry"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

func TestReconcileLoopSleepsUntilNextDeadlineAndRedoesNoWork(t *testing.T) {
	h := newManualHost(t, variants{"www": func(r *policy.Role) { r.Groups = []policy.UnixGroup{"www"} }})
	events := h.countEvents()
	wantPause := func(when string, want time.Duration) {
		t.Helper()
		if got := h.reconcile(t.Context()); got != want {
			t.Errorf("%s: the loop sleeps for %v, want %v", when, got, want)
		}
	}
	d := h.grant("alice", "db-login", 600)
	wantPause("with an open grant", shortPause)
	if _, rest := h.untilDue(h.Snapshot(), h.windows.find(d.Stem())); rest != shortPause || len(h.claimsDue) > 0 {
		t.Errorf("an open grant is due in %v, and %d checks of claims are", rest, len(h.claimsDue))
	}
	h.pass(h.clock.Remaining(h.windows.find(d.Stem()).end) - expiry.Grace - time.Millisecond)
	wantPause("just before its sessions are terminated", time.Millisecond)
	h.pass(time.Minute)
	wantPause("without a grant", longPause)
	h.grant("alice", "www", 1800)
	wantPause("with a group", shortPause)
	h.wantLogged("grant ended", 1)
	h.wantLogged("added an account", 1)
	h.wantLogged("rewrote the sudo rules", 0)
	if events.openings != 2 {
		t.Errorf("%d openings were announced", events.openings)
	}
}

func TestGrantActivationIsScheduledOnlyForWhenItIsAllowed(t *testing.T) {
	h := newManualHost(t, nil)
	events := h.countEvents()
	first := h.grant("alice", "db-login", 600)
	next := h.extend(first, 600)
	wantDue := func(d broker.Dossier, want time.Duration) {
		t.Helper()
		if _, got := h.untilDue(h.Snapshot(), h.windows.find(d.Stem())); got != want {
			t.Errorf("due in %v, want %v", got, want)
		}
	}
	h.openIfDue(t.Context(), h.windows.find(next.Stem()))
	if h.isOpen(next) || h.isOpening(next.Stem()) ||
		h.m.Units.Has(next.Stem()) || events.openings != 1 {
		t.Errorf("a grant opens before its window; %d openings", events.openings)
	}
	h.windows.find(first.Stem()).setJoined(true) // as after a failure to take back its groups
	wantDue(first, 0)
	h.m.Clock.Pass(h.grantOf(next).From.Std().Sub(h.clock.Wall()) - time.Millisecond)
	wantDue(next, time.Millisecond)
	h.ledger.SetCopied(true)
	h.m.Clock.Pass(time.Millisecond)
	wantDue(next, shortPause)
	wantDue(first, shortPause) // it is still to be ended
}

func TestAgentPausesActivatingGrantsWhenAnotherGrantMayHaveEnded(t *testing.T) {
	for name, event := range map[string]func(*manualHost){
		"a change of the ledger": func(h *manualHost) { h.wake.Set() },
		"a reload":               func(h *manualHost) { h.Reload() },
		"the end of the pause":   func(h *manualHost) { h.m.Clock.Pass(longPause) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newManualHost(t, nil)
			for range 2 {
				h.must(h.takeGrant(h.d.Dossier("alice", "db-login", "db1", 600, h.d.Keys["alice"], "bob")))
			}
			h.m.Clock.Stop()
			h.countEvents().afterChange = func() { event(h) }
			if pause := h.reconcile(t.Context()); pause != 0 || h.rounds.count != 0 {
				t.Errorf("a pause of %v after %d whole rounds", pause, h.rounds.count)
			}
			h.wantLogged("grant open", 1)
		})
	}
}

func TestGrantThatExpiresWhileAnotherIsBeingEndedIsEndedRightAfterIt(t *testing.T) {
	h := newManualHost(t, nil)
	first := h.grant("alice", "db-login", 600)
	second := h.grant("alice", "db-login", 600)
	if second.Stem() < first.Stem() {
		first, second = second, first
	}
	h.countEvents().afterChange = func() { h.m.Clock.Pass(601 * time.Second) }
	h.revoke(first)
	h.reconcile(t.Context())
	h.m.WantPresent(second.Stem(), false)
}

func TestLoginAndSudoWaitForGrantThatIsStillActivating(t *testing.T) {
	h := newManualHost(t, nil)
	ctx := context.WithValue(t.Context(), waitsKey{}, func() waits { return waits{opening: time.Minute} })
	for _, c := range []struct {
		role statement.RoleName
		q    wire.Question
	}{{"db-login", sshdAccount("postgres")}, {"db-admin", sudoAccount("alice")}} {
		h.must(h.takeGrant(h.d.Dossier("alice", c.role, "db1", 600, h.d.Keys["alice"], "bob")))
		h.m.Clock.Stop()
		p := h.process(hosttest.AliceUID, "sudo id")
		h.withLoop(func() {
			if got, _ := h.answer(ctx, c.q, p); !got.Allow {
				t.Errorf("%+v: %+v", c.q, got)
			}
		})
	}
}

func TestAgentForgetsTheWindowsOfGrantsThatItNoLongerStores(t *testing.T) {
	var ws windows
	ws.match([]broker.Stem{"a", "b", "c"})[0].onMachine = true
	ws.match([]broker.Stem{"a", "b"})
	if ws.find("b") == nil || ws.find("c") != nil || !slices.Equal(ws.onMachine(), []broker.Stem{"a"}) {
		t.Errorf("%v", ws.all)
	}
}

func TestRevocationIsReportedEvenIfGrantWasNeverActivated(t *testing.T) {
	h := newManualHost(t, nil)
	events := h.countEvents()
	d := hosttest.DBAdminGrant("alice", "db1")(h.d)
	h.must(h.takeGrant(d))
	h.revoke(d)
	h.step()
	if events.ends != 1 {
		t.Errorf("%d ends were reported", events.ends)
	}
}

func TestGrantSuspendedBecauseOfABypassCanStillBeRevoked(t *testing.T) {
	h := newManualHost(t, variants{"careful": func(r *policy.Role) { r.OnFinding = policy.OnFindingWithhold }})
	h.grant("alice", "careful", 600)
	revoked := h.grant("alice", "careful", 600)
	h.SetFindings(bypassFindings)
	h.revoke(revoked)
	h.reconcile(t.Context())
	h.m.WantPresent(revoked.Stem(), false)
	h.step()
	h.wantLogged("blocked a grant", 1)
}

func TestRevocationGivesSessionsTimeToExitBeforeTheGrantIsRemoved(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-login", 600)
	h.shell("postgres", d)
	repair := h.occupy(h.windowFilePath(d.Stem()))
	h.revoke(d)
	h.step()
	if !h.m.Units.Has(d.Stem()) {
		t.Error("the session had no time to exit")
	}
	h.pass(expiry.Grace)
	h.wantLogged("grant ended", 0)
	repair()
	h.pass(longPause)
	h.wantLogged("grant ended", 1)
}
