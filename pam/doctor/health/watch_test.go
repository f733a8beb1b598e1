package health

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/pam/doctor/finding"
)

// Everything is checked when the fingerprint changed, and every few minutes; not otherwise.
func TestEverythingIsCheckedOnlyAfterAChange(t *testing.T) {
	a := newWatchedHost(t)
	m := a.m
	l := &scriptedCheck{fingerprint: "1"}
	a.c.Checks = l.asChecks()
	w := accessWatch{m: a.Monitor}
	for i, c := range []struct {
		print  string
		pass   time.Duration
		checks int
	}{{"1", 0, 1}, {"1", time.Minute, 1}, {"2", 0, 2}, {"2", time.Minute, 2}, {"2", checkPause, 3}} {
		l.fingerprint = c.print
		m.Clock.Pass(c.pass)
		w.poll(t.Context())
		if l.checks != c.checks {
			t.Errorf("%d: %d checks, want %d", i, l.checks, c.checks)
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
			a := newWatchedHost(t)
			m := a.m
			l := &scriptedCheck{fingerprint: "1", findings: c.before}
			a.c.Checks = l.asChecks()
			w := accessWatch{m: a.Monitor}
			w.poll(t.Context())
			l.findings, l.err, l.fingerprint = c.then, c.err, "2"
			for range 3 {
				w.poll(t.Context())
				if got := a.Snapshot().Findings.Withheld[finding.Sudo] != nil; got != c.withheld ||
					a.Snapshot().Findings.Past != nil != c.withheld {
					t.Fatalf("withheld %v: %+v", got, a.Snapshot().Findings)
				}
				m.Clock.Pass(checkPause + time.Second)
			}
			if log := m.Log.String(); strings.Count(log, "the previous findings for that part still apply") != 1 {
				t.Errorf("want it told once\n%s", log)
			}
			l.findings, l.err, l.fingerprint = nil, nil, "3"
			w.poll(t.Context())
			if len(a.Snapshot().Findings.All) > 0 {
				t.Errorf("it does not heal: %+v", a.Snapshot().Findings)
			}
		})
	}
}

// The agent first repairs what enforce would repair, and only what is left counts.
func TestRepairedFindingIsDropped(t *testing.T) {
	a := newWatchedHost(t)
	m := a.m
	l := &scriptedCheck{fingerprint: "1", findings: []finding.Finding{{ID: "file_gone",
		Where: "/etc/sudoers.d/zz-pim-ssh", What: "gone",
		Next: "pim-hostd enforce", Kind: finding.Written}}}
	a.c.Checks = l.asChecks()
	a.c.Checks.Repair = func(context.Context) error { l.repairs++; l.findings = nil; return nil }
	w := accessWatch{m: a.Monitor}
	w.poll(t.Context())
	if l.repairs != 1 || a.Snapshot().Findings.Past != nil || !strings.Contains(m.Log.String(), "restoring") {
		t.Errorf("mended %d times, %v\n%s", l.repairs, a.Snapshot().Findings.Past, m.Log)
	}
	l.fingerprint, l.findings = "2", slices.Concat(wayPast, []finding.Finding{{ID: "file_gone", Kind: finding.Written}})
	a.c.Checks.Repair = func(context.Context) error {
		l.findings = wayPast
		return errors.New("cannot apply the current policy")
	}
	w.poll(t.Context())
	if a.Snapshot().Findings.Past == nil {
		t.Error("what cannot be mended is no finding")
	}
}

// A change during a check makes wrong findings: here PAM lets an account pass, and the file that makes the account
// grant-only was still there a moment before. Another check finds what is wrong, and that it can be repaired. Somebody
// who changes files without end hides no finding.
func TestLookDuringAChangeIsRepeated(t *testing.T) {
	a := newWatchedHost(t)
	m := a.m
	l := &scriptedCheck{fingerprint: "1", findings: wayPast}
	a.c.Checks = l.asChecks()
	look, after := a.c.Checks.Access, []finding.Finding{{ID: "file_gone", Kind: finding.Written}}
	a.c.Checks.Access = func(ctx context.Context) ([]finding.Finding, error) {
		defer func() { l.fingerprint, l.findings = l.fingerprint+"+", after }()
		return look(ctx)
	}
	a.c.Checks.Repair = func(context.Context) error { l.repairs++; l.findings, after = nil, nil; return nil }
	w := accessWatch{m: a.Monitor}
	w.poll(t.Context())
	if l.repairs != 1 || strings.Contains(m.Log.String(), "BYPASSED\"") {
		t.Errorf("mended %d times\n%s", l.repairs, m.Log)
	}
	l.findings, after = wayPast, wayPast
	w.poll(t.Context())
	if a.Snapshot().Findings.Past == nil {
		t.Error("whoever changes files without end has no finding")
	}
}

// A host that only observes refuses nothing, and has no findings.
func TestObservingHostIsNotChecked(t *testing.T) {
	a := newWatchedHost(t)
	a.observe()
	l := &scriptedCheck{fingerprint: "1", findings: wayPast}
	a.c.Checks = l.asChecks()
	a.SetFindings(wayPast)
	w := accessWatch{m: a.Monitor}
	w.poll(t.Context())
	if l.checks != 0 || a.Snapshot().Findings.Past != nil {
		t.Errorf("%d checks, %v", l.checks, a.Snapshot().Findings.Past)
	}
}

// If sudo is changed again during a repair, the same finding is back, and the fingerprint does not tell.
func TestRepairIsTriedOnceMoreWithoutAPause(t *testing.T) {
	a := newWatchedHost(t)
	l := &scriptedCheck{fingerprint: "1", findings: []finding.Finding{{ID: "file_changed", Kind: finding.Written}}}
	a.c.Checks = l.asChecks()
	a.c.Checks.Repair = func(context.Context) error { l.repairs++; return nil }
	w := accessWatch{m: a.Monitor}
	for i, c := range []struct {
		pass    time.Duration
		repairs int
	}{{0, 1}, {pollPause, 2}, {pollPause, 2}, {retryPause, 3}, {retryPause, 3}} {
		a.m.Clock.Pass(c.pass)
		if w.poll(t.Context()); l.repairs != c.repairs {
			t.Fatalf("%d: %d repairs, want %d", i, l.repairs, c.repairs)
		}
	}
}
