//go:build root

package agent

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
	"pim-ssh/pam/system"
)

// Attack: alice holds a strict role and one that goes on while the host is cut off. PAM allows her because of the
// second, and sudo would let her in by the rule of the first.
func TestThreat_SudoRulesAreRemovedWhenHostIsOfflineLongerThanTheRoleAllows(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.Offline = policy.Offline{Mode: policy.OfflineStrict}
		doc.Roles["root"] = root
	})
	m := newMachine(t, d)
	m.Enforce()
	strict := m.StoreGrant(d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol"))
	s := m.serve()
	if err := s.takeBeat(s.clock.Now()); err != nil {
		t.Fatal(err)
	}
	m.WaitPresent(strict, true)
	m.Clock.Pass(20 * time.Second)
	s.settle()
	m.WantPresent(strict, true) // alone, its rule is what lets PAM say why not
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); got.Allow ||
		!strings.Contains(got.Text, "try: pim-ssh host list") {
		t.Errorf("under the stale role: %+v", got)
	}
	live := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	s.reloadAgentDir()
	m.WaitPresent(live, true)
	wait.For(t, "the stale role's rule gone", func() bool {
		unit, sudoers, _ := m.Present(strict)
		return unit && !sudoers
	})
	if err := s.takeBeat(s.clock.Now()); err != nil {
		t.Fatal(err)
	}
	m.WaitPresent(strict, true)
	m.WaitPresent(live, true)
}

// Attack: alice stops her sudo after root's rule has let it in and before it asks PAM, and has it go on when she holds
// a lesser role.
func TestThreat_SudoStartedUnderRevokedRulesIsRefused(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	root := d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
	stem := m.StoreGrant(root)
	s := m.serve()
	m.WaitPresent(stem, true)
	waiting := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if err := s.takeEnded(root.Request.Hash(),
		storage.Tombstone{How: storage.EndedHow(broker.EndedByRevoke), At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	m.WaitPresent(stem, false)
	lesser := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	s.reloadAgentDir()
	m.WaitPresent(lesser, true)
	s.settle()
	if got := waiting.Ask(s.pam, sudoAccount("alice")); got.Allow || !strings.Contains(got.Text, "run the command again, without exec") {
		t.Errorf("%+v, in %s", got, waiting.Cgroups())
	}
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow {
		t.Errorf("typed again: %+v", got)
	}
	s.stop()
	next := m.serve()
	next.settle()
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(next.pam, sudoAccount("alice")); !got.Allow {
		t.Errorf("typed under the next agent: %+v", got)
	}
	if got := waiting.Ask(next.pam, sudoAccount("alice")); got.Allow {
		t.Errorf("the next agent has forgotten: %+v", got)
	}
}

// Attack: an account that host.yaml exempts is also a person's, whose root shell would then be in no unit.
func TestThreat_HumanUsersAccountCannotBeExemptedInHostConfig(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(d))
	a := m.startAgent()
	a.config.Exempt = func() []statement.Account { return []statement.Account{"backup", "alice"} }
	s := m.serveAgent(a)
	s.settle()
	if got := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")); !got.Allow || got.Session == "" {
		t.Errorf("%+v", got)
	}
	if got := hosttest.NewCaller(t, hosttest.ErinUID, 0).Ask(s.pam, sudoAccount("erin")); got.Allow {
		t.Errorf("erin: %+v", got)
	}
}

func TestRestartedAgentRefusesSudoOnlyIfItStartedBeforeTheRulesChanged(t *testing.T) {
	h := newManualHost(t, nil)
	start := func() *system.Peer { // well apart from other events, because file times are coarse
		wait := func() {
			from := ticksAfterBoot()
			wait.For(t, "a later tick", func() bool { return ticksAfterBoot() > from+3 })
		}
		wait()
		defer wait()
		return h.process(hosttest.AliceUID, "sudo id")
	}
	beforeFirstAgent := start()
	h.must(os.Remove(filepath.Join(h.config.RunDir, sudoersDir))) // as after a boot
	h.testAgent = h.m.restart(h.testAgent)
	old := start()
	d := h.grant("alice", "db-admin", 600)
	h.wantSession(sudoAccount("alice"), beforeFirstAgent, d)
	young := start()
	h.testAgent = h.m.restart(h.testAgent)
	h.step()
	h.wantRefusal(sudoAccount("alice"), old, "without exec")
	h.openGrants.add(broker.Grant{Stem: stemForTests, Account: "alice"}, hosttest.LookupUID) // one that is just closing
	h.wantSession(sudoAccount("alice"), young, d)
}

func TestSudoRulesAreRewrittenWhenInstalledSudoChanges(t *testing.T) {
	h := newManualHost(t, nil)
	d := h.grant("alice", "db-admin", 600)
	login := h.grant("alice", "db-login", 600)
	w := h.windows.find(d.Stem())
	wantNotAfter := func(when string, want bool) {
		t.Helper()
		if rules := h.rulesOf(d); rules == "" || strings.Contains(rules, "NOTAFTER") != want {
			t.Errorf("%s:\n%s", when, rules)
		}
	}
	basic := *h.sudo.Load()
	basic.Basic = true
	h.sudo.Store(&basic)
	w.nextOpenAt = h.clock.Boot() + time.Second
	h.step()
	wantNotAfter("during the pause after a failure", true)
	h.pass(time.Second)
	wantNotAfter("for a basic sudo", false)
	for _, hasChanged := range []bool{true, false} {
		from := h.rounds.count
		h.withLoop(func() { h.CheckSudo(t.Context()) })
		if waited := h.rounds.count >= from+2; waited != hasChanged || h.SudoLogsRuns() {
			t.Errorf("changed %v: it waited for the loop: %v, logs: %v", hasChanged, waited, h.SudoLogsRuns())
		}
		wantNotAfter("after the check", true)
	}
	h.wantLogged("adapted the sudo rules", 1)
	h.wantLogged("rewrote the sudo rules", 2)

	w.nextOpenAt = h.clock.Boot() + time.Second
	h.SetFindings([]finding.Finding{{ID: "planted", Kind: "widens", Withholds: finding.Parts(finding.SudoRules)}})
	h.step()
	if h.rulesOf(d) != "" {
		t.Error("the pause delays the removal of rules")
	}
	logging := basic
	logging.Log = "/run/log"
	h.sudo.Store(&logging)
	if !h.SudoLogsRuns() || h.areRulesOutdated(h.Snapshot(), w, h.grantOf(d).Grant) ||
		h.hidesRules(h.Snapshot(), h.grantOf(login).Grant) {
		t.Error("sudo is said not to log, or rules that do not exist are to be changed")
	}
}
