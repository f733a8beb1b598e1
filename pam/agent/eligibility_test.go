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
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/sudoers"
)

// withEligibility returns a policy edit after which alice is eligible for db-admin only through these entries.
func withEligibility(entries ...policy.Eligibility) func(*policy.Document) {
	return func(doc *policy.Document) {
		doc.V = policy.Version
		role := doc.Roles["db-admin"]
		role.Eligible = []policy.Name{"erin"}
		for _, e := range entries {
			e.Who = "alice"
			role.Dated = append(role.Dated, e)
		}
		doc.Roles["db-admin"] = role
	}
}

func onlyHosts(hosts ...statement.HostName) *policy.Selector { return &policy.Selector{Names: hosts} }

// An eligibility that ends within a window ends the window at that time on the hosts that it covers: in the unit's
// timers, in sudoers and for logins, though the certificate is valid for the whole window.
func TestGrantEndsEarlyWhenEligibilityExpires(t *testing.T) {
	t.Parallel()
	const window statement.Time = 600 // until: the whole of it
	soon := brokertest.Now() + 300
	for sentence, c := range map[string]struct {
		entries []policy.Eligibility
		until   statement.Time // here; 0: it never opens
		whole   bool           // the grant itself outlasts what is left of it here
	}{
		"dated everywhere": {[]policy.Eligibility{{Until: soon}}, soon, false},
		"dated here, for ever elsewhere": {[]policy.Eligibility{{Until: soon, Hosts: onlyHosts("db1")},
			{Hosts: onlyHosts("db2")}}, soon, true},
		"dated by label here": {[]policy.Eligibility{{Until: soon,
			Hosts: &policy.Selector{Labels: map[string]string{"tier": "db"}}}, {Hosts: onlyHosts("db2")}}, soon, true},
		"for ever here, dated elsewhere": {[]policy.Eligibility{{Until: soon, Hosts: onlyHosts("db2")},
			{Hosts: onlyHosts("db1")}}, window, true},
		"two here: the longer counts": {[]policy.Eligibility{{Until: soon, Hosts: onlyHosts("db1")},
			{Until: soon + 60, Hosts: onlyHosts("db1", "db2")}}, soon + 60, false},
		"one here that begins later, one now": {[]policy.Eligibility{{From: soon - 1, Hosts: onlyHosts("db1")},
			{Until: soon, Hosts: onlyHosts("db1", "db2")}}, soon, false},
		"elsewhere only": {[]policy.Eligibility{{Hosts: onlyHosts("db2")}}, 0, true},
		"elsewhere now, here from later on": {[]policy.Eligibility{{Hosts: onlyHosts("db2")},
			{From: soon, Hosts: onlyHosts("db1")}}, 0, true},
		"by a label that this host lacks": {[]policy.Eligibility{
			{Hosts: &policy.Selector{Labels: map[string]string{"tier": "web"}}}, {Hosts: onlyHosts("db2")}}, 0, true},
	} {
		t.Run(sentence, func(t *testing.T) {
			deployment := brokertest.New(t, withEligibility(c.entries...))
			m := newMachine(t, deployment)
			m.Enforce()
			key := brokertest.Key(t)
			now := brokertest.Now()
			if c.until == window {
				c.until += now
			}
			r := deployment.SignRequest("alice", "db-admin", "db1", 600, key, func(r *statement.Request) {
				r.Hosts = append(r.Hosts, "db2")
				r.Created = now
			})
			d := broker.Dossier{Request: r, Decisions: []statement.Proof{deployment.Approve("bob", r,
				func(d *statement.Decision) { d.Created = now })}}
			g, err := broker.Prove(deployment.Chain, d)
			if err != nil {
				t.Fatal(err)
			}
			if whole := g.Until > now+598; whole != c.whole {
				t.Fatalf("the grant ends at %s", g.Until)
			}
			stem := m.StoreGrant(d)
			s := m.serve()
			s.settle()
			m.WaitPresent(stem, c.until != 0)
			opens := func() bool {
				_, err := s.awaitLogin(t.Context(), "postgres", deployment.Certificate(d, key, nil))
				return err == nil
			}
			if opens() != (c.until != 0) {
				t.Fatalf("a login: %v\n%s", opens(), m.Log)
			}
			if c.until == 0 {
				return
			}
			text, err := os.ReadFile(filepath.Join(m.Dir, "run", sudoersDir, stem.SudoersFile()))
			if err != nil || !strings.Contains(string(text), "NOTAFTER="+sudoers.NotAfter(c.until)) {
				t.Errorf("%v\n%s", err, text)
			}
			if armed := m.Units.Windows[stem].Until; armed != c.until {
				t.Errorf("armed for %s, want %s", armed, c.until)
			}
			runs := hosttest.NewCaller(t, hosttest.AliceUID, 0)
			if got := runs.Ask(s.pam, sudoAccount("alice")); !got.Allow || got.Seconds > uint32(c.until-now) {
				t.Errorf("%+v", got)
			}
			m.Clock.Pass(time.Duration(c.until-now+1) * time.Second)
			s.settle()
			wait.For(t, "what ran is dead", runs.IsDead)
			if opens() || hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice")).Allow {
				t.Error("something starts after the end here")
			}
			m.WaitPresent(stem, false)
		})
	}
}

// A policy that gives an eligibility an end while a window runs ends the window then, also when the certificate is
// valid for longer.
func TestShortenedEligibilityMovesExpiryTimersEarlier(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) { doc.V = policy.Version })
	m := newMachine(t, d)
	stem := m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	soon := brokertest.Now() + 100
	if err := a.takePolicy(hosttest.NextRevision(d, withEligibility(policy.Eligibility{Until: soon})).Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	if armed := m.Units.Windows[stem].Until; armed != soon {
		t.Errorf("armed for %s, want %s\n%s", armed, soon, m.Log)
	}
	m.Clock.Pass(101 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

func TestClockSetBackDoesNotProlongAShortenedWindow(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) { doc.V = policy.Version })
	m := newMachine(t, d)
	stem := m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.Clock.Pass(100 * time.Second)
	m.Clock.Set(-50*time.Second, 0)
	shorter := hosttest.NextRevision(d, withEligibility(policy.Eligibility{Until: brokertest.Now() + 300}))
	if err := a.takePolicy(shorter.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
	m.Clock.Pass(220 * time.Second)
	a.reconcile(t.Context())
	m.WantPresent(stem, false)
}

// The timers must end the sessions on time without an agent, also if nothing may start when the window becomes shorter.
func TestExpiryTimersAreShortenedEvenWhileNewSessionsAreRefused(t *testing.T) {
	d := brokertest.New(t, func(doc *policy.Document) { doc.V = policy.Version })
	m := newMachine(t, d)
	stem := m.StoreGrant(d.Dossier("alice", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
	a := m.startAgent()
	a.reconcile(t.Context())
	m.Clock.Set(-time.Hour, 0)
	soon := brokertest.Now() + 300
	shorter := hosttest.NextRevision(d, withEligibility(policy.Eligibility{Until: soon}))
	if err := a.takePolicy(shorter.Proofs()[1]); err != nil {
		t.Fatal(err)
	}
	a.reconcile(t.Context())
	if armed := m.Units.Windows[stem]; armed.Until != soon || armed.Remaining > 10*time.Minute {
		t.Errorf("armed for %s, in %s; want %s\n%s", armed.Until, armed.Remaining, soon, m.Log)
	}
	m.Clock.Set(time.Hour, 0)
	a.reconcile(t.Context())
	m.WantPresent(stem, true)
}

// An extension continues the window as it is on this host: where an eligibility ended the first grant earlier, there is
// a gap.
func TestExtensionDoesNotProlongAGrantThatEndedWithTheUsersEligibility(t *testing.T) {
	soon := brokertest.Now() + 300
	x := newGrantHost(t, withEligibility(policy.Eligibility{Until: soon, Hosts: onlyHosts("db1")},
		policy.Eligibility{Hosts: onlyHosts("db2")}))
	x.takeGrants(x.extension(x.first, nil))
	x.passSeconds(302)
	x.wantAlive(x.runs, false)
}
