//go:build root

package agent

import (
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/lib/atomicfile"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/packaging/test/wait"
	"pim-ssh/pam/agent/ledger"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
	"pim-ssh/pam/module/wire"
)

var bypassFindings = []finding.Finding{{ID: "sshd_not_included", Where: "sshd", What: "sshd does not read our file",
	Next: "write Include",
	Kind: "other_way"}}

// withholdOnFinding returns a policy edit after which hosts withhold the named roles' grants while doctor finds a way
// to bypass pim-ssh.
func withholdOnFinding(names ...statement.RoleName) func(*policy.Document) {
	return func(doc *policy.Document) {
		for _, name := range names {
			role := doc.Roles[name]
			role.OnFinding = policy.OnFindingWithhold
			doc.Roles[name] = role
		}
	}
}

// A finding ends nothing and blocks nothing, except the part of grants that would give more than they say because of
// it. What runs goes on in every case, and everything starts again once the finding is gone.
func TestFindingBlocksOnlyAffectedKindOfAccessAndKeepsSessions(t *testing.T) {
	type starts struct{ login, sudo, root, rules bool }
	all := starts{true, true, true, true}
	for sentence, c := range map[string]struct {
		found finding.Finding
		want  starts
	}{
		"another way":            {bypassFindings[0], all},
		"one that root accepted": {finding.Finding{ID: "x", Kind: "other_way", Accepted: true}, all},
		"a file that is unreadable": {finding.Finding{ID: "unread", Kind: finding.Unread,
			Withholds: "logins sudo sudo_rules groups"}, all},
		"a CA that opens too much": {finding.Finding{ID: "x", Kind: "widens", Withholds: "logins"},
			starts{false, true, true, true}},
		"a planted sudo rule": {finding.Finding{ID: "x", Kind: "widens", Withholds: "sudo"},
			starts{true, false, true, true}},
		"a sudo that asks no PAM": {finding.Finding{Kind: "widens", Withholds: "sudo_rules"},
			starts{true, false, false, false}},
		"a file that stays changed": {finding.Finding{ID: "x", Kind: finding.Written, Withholds: "logins"},
			starts{false, true, true, true}},
	} {
		t.Run(sentence, func(t *testing.T) {
			c.found.What = "somebody changed something"
			d := brokertest.New(t, nil)
			m := newMachine(t, d)
			m.Enforce()
			narrow := m.StoreGrant(d.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
			m.StoreGrant(d.Dossier("alice", "root", "db1", 600, brokertest.Key(t), "bob", "carol"))
			s := m.serve()
			s.settle()
			runs := hosttest.NewCaller(t, hosttest.ErinUID, 0)
			if got := runs.Ask(s.pam, sudoAccount("erin")); !got.Allow {
				t.Fatalf("%+v\n%s", got, m.Log)
			}
			now := func() starts {
				login := hosttest.NewCaller(t, 0, 0).Ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"})
				sudo := hosttest.NewCaller(t, hosttest.ErinUID, 0).Ask(s.pam, sudoAccount("erin"))
				root := hosttest.NewCaller(t, hosttest.AliceUID, 0).Ask(s.pam, sudoAccount("alice"))
				for _, got := range []wire.Answer{login, sudo, root} {
					if !got.Allow && !strings.Contains(got.Text, c.found.What) {
						t.Errorf("a refusal does not say why: %q", got.Text)
					}
				}
				_, rules, _ := m.Present(narrow)
				return starts{login.Allow, sudo.Allow, root.Allow, rules}
			}
			s.SetFindings([]finding.Finding{c.found})
			s.settle()
			if got := now(); got != c.want {
				t.Errorf("%+v, want %+v\n%s", got, c.want, m.Log)
			}
			if !strings.Contains(runs.Cgroups(), narrow.Unit()) {
				t.Errorf("what ran is in %s", runs.Cgroups())
			}
			s.SetFindings(nil)
			s.settle()
			if got := now(); got != all {
				t.Errorf("once it is gone: %+v\n%s", got, m.Log)
			}
		})
	}
}

// Where a role asks for it, a way past the grants ends everything of its grants but the record of the window. Once the
// way is closed, the same grant opens again, and its window is no longer than before, whatever somebody did to the
// clock meanwhile.
func TestRoleCanRequireItsGrantsToBeSuspendedWhileTheHostHasABypass(t *testing.T) {
	for sentence, meanwhile := range map[string]struct {
		wall, boot time.Duration
		open       bool
	}{
		"nothing else happens":         {0, 0, true},
		"time goes by":                 {300 * time.Second, 300 * time.Second, true},
		"the clock is set back":        {10 * time.Second, 580 * time.Second, true},
		"it lapses":                    {601 * time.Second, 601 * time.Second, false},
		"it lapses under a clock back": {10 * time.Second, 601 * time.Second, false},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, brokertest.New(t, withholdOnFinding("db-admin")))
			m.Enforce()
			stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(m.Deployment))
			a := m.startAgent()
			a.reconcile(t.Context())
			m.WantPresent(stem, true)
			a.SetFindings(bypassFindings)
			for range 2 {
				a.reconcile(t.Context())
				if unit, sudoers, windowFile := m.Present(stem); unit || sudoers || !windowFile {
					t.Fatalf("unit %v, sudoers %v, record %v", unit, sudoers, windowFile)
				}
			}
			m.Clock.Set(meanwhile.wall, meanwhile.boot)
			a.reconcile(t.Context())
			a.SetFindings(nil)
			a.reconcile(t.Context())
			m.WantPresent(stem, meanwhile.open)
			if e := a.windows.find(stem); meanwhile.open && a.clock.Remaining(e.end) > 600*time.Second-meanwhile.boot+
				time.Second {
				t.Errorf("%v remain", a.clock.Remaining(e.end))
			}
		})
	}
}

// Attack: what runs as an extension goes on while there is a way past the grants. It must end, and must not come back
// when the way is closed; the extension does.
func TestThreat_FindingThatSuspendsAGrantAlsoEndsItsExtendedSessions(t *testing.T) {
	for sentence, find := range map[string]func(x *grantHost){
		"found after the old end": func(x *grantHost) {
			x.passSeconds(700)
			x.wantAlive(x.runs, true)
			x.SetFindings(bypassFindings)
		},
		"found before the old end": func(x *grantHost) { x.SetFindings(bypassFindings); x.settle(); x.passSeconds(700) },
		"found by the agent before": func(x *grantHost) {
			x.passSeconds(700)
			x.restart(func() { x.must(x.writeFindings(bypassFindings)) })
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			x := newGrantHost(t, withholdOnFinding("db-admin"))
			second := x.extension(x.first, nil)
			x.takeGrants(second)
			x.wantTimersAtEndOf(x.first, second)
			find(x)
			x.wantAlive(x.runs, false)
			x.waitPresent(x.first, false)
			wait.For(t, "the extension withheld", func() bool {
				unit, sudoers, _ := x.m.Present(second.Stem())
				return !unit && !sudoers
			})
			x.SetFindings(nil)
			x.settle()
			x.waitPresent(second, true)
			x.waitPresent(x.first, false)
			if late := x.startSudoRun("alice", hosttest.AliceUID); !strings.Contains(late.Cgroups(), second.Stem().Unit()) {
				t.Errorf("a new run is in %s", late.Cgroups())
			}
		})
	}
}

func TestFindingsSurviveARestart(t *testing.T) {
	m := newMachine(t, brokertest.New(t, withholdOnFinding("db-admin")))
	m.Enforce()
	stem := m.StoreGrant(hosttest.DBAdminGrant("alice", "db1")(m.Deployment))
	a := m.startAgent()
	a.reconcile(t.Context())
	a.SetFindings(bypassFindings)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	next := m.startAgent()
	next.reconcile(t.Context())
	if unit, sudoers, _ := m.Present(stem); unit || sudoers {
		t.Error("it stands")
	}
	next.SetFindings(nil)
	next.reconcile(t.Context())
	m.WantPresent(stem, true)
	if err := next.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(next.config.RunDir+"/"+findingsFile, []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.startAgent().reconcile(t.Context())
	m.WantPresent(stem, true)
	if !strings.Contains(m.Log.String(), "unexpected EOF") {
		t.Errorf("nobody hears of a torn file\n%s", m.Log)
	}
}

// An agent of 0.1.0 withheld everything while it had a finding, and wrote no kind: the next agent lets nothing start
// before its own first look.
func TestFindingsSavedByOlderAgentBlockAllAccessUntilRechecked(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.Enforce()
	a := m.startAgent()
	const old = `[{"id":"pam_not_called","where":"/etc/pam.d/sudo","what":"it does not call us","next":"x"}]`
	if err := atomicfile.WriteNoSync(a.config.RunDir+"/"+findingsFile, []byte(old)); err != nil {
		t.Fatal(err)
	}
	if parts := ledger.NewFindings(a.loadFindings()).Parts(); len(parts) != 3 {
		t.Errorf("withheld are %q", parts)
	}
}

func TestOnlyAnEnforcingAgentStartsWithTheSavedFindings(t *testing.T) {
	h := newManualHost(t, nil)
	want := func(findings []finding.Finding) {
		t.Helper()
		h.testAgent = h.m.restart(h.testAgent)
		if !slices.Equal(h.Snapshot().Findings.All, findings) {
			t.Errorf("%+v, want %+v", h.Snapshot().Findings.All, findings)
		}
	}
	want(nil)
	h.SetFindings(bypassFindings)
	want(bypassFindings)
	h.must(os.Remove(h.m.Dir + "/enforcing"))
	want(nil)
}
