package agent

import (
	"strings"
	"testing"
	"time"

	"pim-ssh/broker"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/storage"
)

// Attack: alice holds a strict role and one that goes on while the host is cut off. PAM allows her because of the
// second, and sudo would let her in by the rule of the first.
func TestThreatStaleRolesSudoRulesAreHidden(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) {
		root := doc.Roles["root"]
		root.Offline = policy.Offline{Mode: policy.OfflineStrict}
		doc.Roles["root"] = root
	})
	m := newMachine(t, d)
	m.Enforce()
	strict := m.StoreDossier(d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol"))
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
	live := m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
	s.reloadSpool()
	m.WaitPresent(live, true)
	hosttest.WaitFor(t, "the stale role's rule gone", func() bool {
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
func TestThreatSudoStartedUnderRevokedRulesIsRefused(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	root := d.Dossier("alice", "root", "db1", 1200, brokertest.Key(t), "bob", "carol")
	stem := m.StoreDossier(root)
	s := m.serve()
	m.WaitPresent(stem, true)
	waiting := hosttest.NewCaller(t, hosttest.AliceUID, 0)
	if err := s.takeEnded(root.Request.Hash(),
		storage.Tombstone{How: storage.EndedHow(broker.EndedByRevoke), At: brokertest.Now()}); err != nil {
		t.Fatal(err)
	}
	m.WaitPresent(stem, false)
	lesser := m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
	s.reloadSpool()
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
func TestThreatAPersonsAccountIsNotExempt(t *testing.T) {
	d := brokertest.New(t, nil)
	m := newMachine(t, d)
	m.Enforce()
	m.StoreDossier(hosttest.DBAdminDossier("alice", "db1")(d))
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
