package agent

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/atomicfile"
	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
	"pim-ssh/pam/wire"
)

var wayPast = []finding.Finding{{ID: "sshd_not_included", Where: "sshd", What: "sshd does not read our file",
	Next: "write Include",
	Kind: "other_way"}}

// withholdOnFinding makes the roles withhold their grants while there is a way past the grants.
func withholdOnFinding(names ...statement.RoleName) func(*policy.Document) {
	return func(doc *policy.Document) {
		for _, name := range names {
			role := doc.Roles[name]
			role.OnFinding = policy.OnFindingWithhold
			doc.Roles[name] = role
		}
	}
}

// scriptedWatch is a watch with the answers of a test. It counts its calls.
type scriptedWatch struct {
	fingerprint string
	findings    []finding.Finding
	err         error
	looks       int
	repairs     int
}

func (l *scriptedWatch) watch() Watch {
	return Watch{
		Fingerprint: func() string { return l.fingerprint },
		Findings:    func(context.Context) ([]finding.Finding, error) { l.looks++; return l.findings, l.err },
	}
}

// A finding ends nothing and blocks nothing, except the part of grants that would give more than they say because of
// it. What runs goes on in every case, and everything starts again once the finding is gone.
func TestFindingWithholdsItsPartOfGrants(t *testing.T) {
	type starts struct{ login, sudo, root, rules bool }
	all := starts{true, true, true, true}
	for sentence, c := range map[string]struct {
		found finding.Finding
		want  starts
	}{
		"another way":            {wayPast[0], all},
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
			m.enforce()
			narrow := m.storeDossier(d.Dossier("erin", "db-admin", "db1", 600, brokertest.Key(t), "bob"))
			m.storeDossier(d.Dossier("alice", "root", "db1", 600, brokertest.Key(t), "bob", "carol"))
			s := m.serve()
			s.settle()
			runs := newCaller(t, erinUID, 0)
			if got := runs.ask(s.pam, sudoAccount("erin")); !got.Allow {
				t.Fatalf("%+v\n%s", got, m.log)
			}
			now := func() starts {
				login := newCaller(t, 0, 0).ask(s.pam, &wire.Account{Service: "sshd", User: "postgres"})
				sudo := newCaller(t, erinUID, 0).ask(s.pam, sudoAccount("erin"))
				root := newCaller(t, aliceUID, 0).ask(s.pam, sudoAccount("alice"))
				for _, got := range []wire.Answer{login, sudo, root} {
					if !got.Allow && !strings.Contains(got.Text, c.found.What) {
						t.Errorf("a refusal does not say why: %q", got.Text)
					}
				}
				_, rules, _ := m.present(narrow)
				return starts{login.Allow, sudo.Allow, root.Allow, rules}
			}
			s.setFindings([]finding.Finding{c.found})
			s.settle()
			if got := now(); got != c.want {
				t.Errorf("%+v, want %+v\n%s", got, c.want, m.log)
			}
			if !strings.Contains(runs.cgroups(), narrow.Unit()) {
				t.Errorf("what ran is in %s", runs.cgroups())
			}
			s.setFindings(nil)
			s.settle()
			if got := now(); got != all {
				t.Errorf("once it is gone: %+v\n%s", got, m.log)
			}
		})
	}
}

// Where a role asks for it, a way past the grants ends everything of its grants but the record of the window. Once the
// way is closed, the same grant opens again, and its window is no longer than before, whatever somebody did to the
// clock meanwhile.
func TestRoleThatWithholdsOnFindingsEnds(t *testing.T) {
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
			m.enforce()
			stem := m.storeDossier(dbAdminDossier("alice", "db1")(m.deployment))
			a := m.startAgent()
			a.reconcile(t.Context())
			m.wantPresent(stem, true)
			a.setFindings(wayPast)
			for range 2 {
				a.reconcile(t.Context())
				if unit, sudoers, record := m.present(stem); unit || sudoers || !record {
					t.Fatalf("unit %v, sudoers %v, record %v", unit, sudoers, record)
				}
			}
			m.clock.set(meanwhile.wall, meanwhile.boot)
			a.reconcile(t.Context())
			a.setFindings(nil)
			a.reconcile(t.Context())
			m.wantPresent(stem, meanwhile.open)
			if e := a.Ledger.Entries[stem]; meanwhile.open && a.Clock.Remaining(e.End) > 600*time.Second-meanwhile.boot+
				time.Second {
				t.Errorf("%v remain", a.Clock.Remaining(e.End))
			}
		})
	}
}

// Attack: what runs as an extension goes on while there is a way past the grants. It must end, and must not come back
// when the way is closed; the extension does.
func TestThreatFindingEndsExtendedSessions(t *testing.T) {
	for sentence, find := range map[string]func(x *grantHost){
		"found after the old end": func(x *grantHost) {
			x.passSeconds(700)
			x.wantAlive(x.runs, true)
			x.setFindings(wayPast)
		},
		"found before the old end": func(x *grantHost) { x.setFindings(wayPast); x.settle(); x.passSeconds(700) },
		"found by the agent before": func(x *grantHost) {
			x.passSeconds(700)
			x.restart(func() { x.must(x.writeFindings(wayPast)) })
		},
	} {
		t.Run(sentence, func(t *testing.T) {
			x := newGrantHost(t, withholdOnFinding("db-admin"))
			second := x.extension(x.first, nil)
			x.takeDossiers(second)
			x.wantTimersAtEndOf(x.first, second)
			find(x)
			x.wantAlive(x.runs, false)
			x.waitPresent(x.first, false)
			waitFor(t, "the extension withheld", func() bool {
				unit, sudoers, _ := x.m.present(second.Stem())
				return !unit && !sudoers
			})
			x.setFindings(nil)
			x.settle()
			x.waitPresent(second, true)
			x.waitPresent(x.first, false)
			if late := x.startSudoRun("alice", aliceUID); !strings.Contains(late.cgroups(), second.Stem().Unit()) {
				t.Errorf("a new run is in %s", late.cgroups())
			}
		})
	}
}

func TestFindingsSurviveARestart(t *testing.T) {
	m := newMachine(t, brokertest.New(t, withholdOnFinding("db-admin")))
	m.enforce()
	stem := m.storeDossier(dbAdminDossier("alice", "db1")(m.deployment))
	a := m.startAgent()
	a.reconcile(t.Context())
	a.setFindings(wayPast)
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	next := m.startAgent()
	next.reconcile(t.Context())
	if unit, sudoers, _ := m.present(stem); unit || sudoers {
		t.Error("it stands")
	}
	next.setFindings(nil)
	next.reconcile(t.Context())
	m.wantPresent(stem, true)
	if err := next.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(next.RunDir+"/"+findingsFile, []byte("[{"), 0o600); err != nil {
		t.Fatal(err)
	}
	m.startAgent().reconcile(t.Context())
	m.wantPresent(stem, true)
	if !strings.Contains(m.log.String(), "unexpected EOF") {
		t.Errorf("nobody hears of a torn file\n%s", m.log)
	}
}

// Everything is checked when the fingerprint changed, and every few minutes; not otherwise.
func TestEverythingIsCheckedOnlyAfterAChange(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.enforce()
	a := m.startAgent()
	l := &scriptedWatch{fingerprint: "1"}
	a.Watch = l.watch()
	w := findingsWatch{a: a}
	for i, c := range []struct {
		print string
		pass  time.Duration
		looks int
	}{{"1", 0, 1}, {"1", time.Minute, 1}, {"2", 0, 2}, {"2", time.Minute, 2}, {"2", fullLookPause, 3}} {
		l.fingerprint = c.print
		m.clock.pass(c.pass)
		w.look(t.Context())
		if l.looks != c.looks {
			t.Errorf("%d: %d looks, want %d", i, l.looks, c.looks)
		}
	}
}

// A file that cannot be read is logged and changes nothing, however long it lasts: what worked works, and what was
// withheld stays withheld. A look that can read everything decides anew.
func TestUnreadableFileChangesNoFinding(t *testing.T) {
	planted := finding.Finding{ID: "sudoers_of_no_grant", Where: "g-x", What: "no grant's", Kind: "widens",
		Withholds: "sudo"}
	refused := finding.Finding{ID: "sudoers_refused", Where: "/etc/sudoers", What: "50-x:3:1: syntax error",
		Kind:      finding.Unread,
		Withholds: "sudo sudo_rules"}
	unreadSSHD := []finding.Finding{{ID: "sshd_refuses", Kind: finding.Unread, Withholds: "logins"}}
	for sentence, c := range map[string]struct {
		before, then []finding.Finding
		err          error
		withheld     bool
	}{
		"a file, and all was well":        {nil, []finding.Finding{refused}, nil, false},
		"a file, and a rule was planted":  {[]finding.Finding{planted}, []finding.Finding{refused}, nil, true},
		"a file that says nothing of it":  {[]finding.Finding{planted}, unreadSSHD, nil, false},
		"the whole, and all was well":     {nil, nil, errors.New("timed out"), false},
		"the whole, and rule was planted": {[]finding.Finding{planted}, nil, errors.New("timed out"), true},
	} {
		t.Run(sentence, func(t *testing.T) {
			m := newMachine(t, brokertest.New(t, nil))
			m.enforce()
			a := m.startAgent()
			l := &scriptedWatch{fingerprint: "1", findings: c.before}
			a.Watch = l.watch()
			w := findingsWatch{a: a}
			w.look(t.Context())
			l.findings, l.err, l.fingerprint = c.then, c.err, "2"
			for range 3 {
				w.look(t.Context())
				if got := a.Ledger.Findings.Withheld[finding.Sudo] != nil; got != c.withheld ||
					a.Ledger.Findings.Past != nil != c.withheld {
					t.Fatalf("withheld %v: %+v", got, a.Ledger.Findings)
				}
				m.clock.pass(fullLookPause + time.Second)
			}
			if log := m.log.String(); strings.Count(log, "not known, and what was known before still counts") != 1 {
				t.Errorf("want it told once\n%s", log)
			}
			l.findings, l.err, l.fingerprint = nil, nil, "3"
			w.look(t.Context())
			if len(a.Ledger.Findings.All) > 0 {
				t.Errorf("it does not heal: %+v", a.Ledger.Findings)
			}
		})
	}
}

// The agent first repairs what enforce would repair, and only what is left counts.
func TestRepairedFindingIsDropped(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.enforce()
	a := m.startAgent()
	l := &scriptedWatch{fingerprint: "1", findings: []finding.Finding{{ID: "file_gone",
		Where: "/etc/sudoers.d/zz-pim-ssh", What: "gone",
		Next: "pim-hostd enforce", Kind: finding.Written}}}
	a.Watch = l.watch()
	a.ApplyPolicy = func(context.Context) error { l.repairs++; l.findings = nil; return nil }
	w := findingsWatch{a: a}
	w.look(t.Context())
	if l.repairs != 1 || a.Ledger.Findings.Past != nil || !strings.Contains(m.log.String(), "mending it") {
		t.Errorf("mended %d times, %v\n%s", l.repairs, a.Ledger.Findings.Past, m.log)
	}
	l.fingerprint, l.findings = "2", slices.Concat(wayPast, []finding.Finding{{ID: "file_gone", Kind: finding.Written}})
	a.ApplyPolicy = func(context.Context) error { l.findings = wayPast; return errors.New("not in step") }
	w.look(t.Context())
	if a.Ledger.Findings.Past == nil {
		t.Error("what cannot be mended is no hole")
	}
}

// A change during a check makes wrong findings: here PAM lets an account pass, and the file that makes the account
// grant-only was still there a moment before. Another check finds what is wrong, and that it can be repaired. Somebody
// who changes files without end hides no finding.
func TestLookDuringAChangeIsRepeated(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.enforce()
	a := m.startAgent()
	l := &scriptedWatch{fingerprint: "1", findings: wayPast}
	a.Watch = l.watch()
	look, after := a.Watch.Findings, []finding.Finding{{ID: "file_gone", Kind: finding.Written}}
	a.Watch.Findings = func(ctx context.Context) ([]finding.Finding, error) {
		defer func() { l.fingerprint, l.findings = l.fingerprint+"+", after }()
		return look(ctx)
	}
	a.ApplyPolicy = func(context.Context) error { l.repairs++; l.findings, after = nil, nil; return nil }
	w := findingsWatch{a: a}
	w.look(t.Context())
	if l.repairs != 1 || strings.Contains(m.log.String(), "GRANTS\"") {
		t.Errorf("mended %d times\n%s", l.repairs, m.log)
	}
	l.findings, after = wayPast, wayPast
	w.look(t.Context())
	if a.Ledger.Findings.Past == nil {
		t.Error("whoever changes files without end has no hole")
	}
}

// A host that only observes refuses nothing, and has no findings.
func TestObservingHostIsNotChecked(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	a := m.startAgent()
	l := &scriptedWatch{fingerprint: "1", findings: wayPast}
	a.Watch = l.watch()
	a.setFindings(wayPast)
	w := findingsWatch{a: a}
	w.look(t.Context())
	if l.looks != 0 || a.Ledger.Findings.Past != nil {
		t.Errorf("%d looks, %v", l.looks, a.Ledger.Findings.Past)
	}
}

// An agent of 0.1.0 withheld everything while it had a finding, and wrote no kind: the next agent lets nothing start
// before its own first look.
func TestFindingsOfAnOlderAgentWithholdEverything(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.enforce()
	a := m.startAgent()
	const old = `[{"id":"pam_not_called","where":"/etc/pam.d/sudo","what":"it does not call us","next":"x"}]`
	if err := atomicfile.WriteNoSync(a.RunDir+"/"+findingsFile, []byte(old)); err != nil {
		t.Fatal(err)
	}
	if parts := ledger.NewFindings(a.loadFindings()).Parts(); len(parts) != 3 {
		t.Errorf("withheld are %q", parts)
	}
}
