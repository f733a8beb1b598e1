//go:build root

package health

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/clock"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

// Everything is checked when the fingerprint changed, and every few minutes; not otherwise.
func TestFullHostCheckRunsOnlyOnChangeOrPeriodically(t *testing.T) {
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
func TestUnreadableFileLeavesPreviousFindingsUnchanged(t *testing.T) {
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
			l.findings = c.then
			l.err = c.err
			l.fingerprint = "2"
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
			l.findings = nil
			l.err = nil
			l.fingerprint = "3"
			w.poll(t.Context())
			if len(a.Snapshot().Findings.All) > 0 {
				t.Errorf("it does not heal: %+v", a.Snapshot().Findings)
			}
		})
	}
}

// The agent first repairs what enforce would repair, and only what is left counts.
func TestFindingIsNotReportedIfTheAgentRepairsIt(t *testing.T) {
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
	l.fingerprint = "2"
	l.findings = slices.Concat(bypassFindings, []finding.Finding{{ID: "file_gone", Kind: finding.Written}})
	a.c.Checks.Repair = func(context.Context) error {
		l.findings = bypassFindings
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
func TestHostCheckIsRepeatedIfFilesChangeDuringIt(t *testing.T) {
	a := newWatchedHost(t)
	m := a.m
	l := &scriptedCheck{fingerprint: "1", findings: bypassFindings}
	a.c.Checks = l.asChecks()
	look := a.c.Checks.Access
	after := []finding.Finding{{ID: "file_gone", Kind: finding.Written}}
	a.c.Checks.Access = func(ctx context.Context) ([]finding.Finding, error) {
		defer func() {
			l.fingerprint = l.fingerprint + "+"
			l.findings = after
		}()
		return look(ctx)
	}
	a.c.Checks.Repair = func(context.Context) error {
		l.repairs++
		l.findings = nil
		after = nil
		return nil
	}
	w := accessWatch{m: a.Monitor}
	w.poll(t.Context())
	if l.repairs != 1 || strings.Contains(m.Log.String(), "BYPASSED\"") {
		t.Errorf("mended %d times\n%s", l.repairs, m.Log)
	}
	l.findings = bypassFindings
	after = bypassFindings
	w.poll(t.Context())
	if a.Snapshot().Findings.Past == nil {
		t.Error("whoever changes files without end has no finding")
	}
}

// A host that only observes refuses nothing, and has no findings.
func TestObservingHostIsNotChecked(t *testing.T) {
	a := newWatchedHost(t)
	a.observe()
	l := &scriptedCheck{fingerprint: "1", findings: bypassFindings}
	a.c.Checks = l.asChecks()
	a.SetFindings(bypassFindings)
	w := accessWatch{m: a.Monitor}
	w.poll(t.Context())
	if l.checks != 0 || a.Snapshot().Findings.Past != nil {
		t.Errorf("%d checks, %v", l.checks, a.Snapshot().Findings.Past)
	}
}

// If sudo is changed again during a repair, the same finding is back, and the fingerprint does not tell.
func TestRepairIsRetriedOnceImmediatelyIfFindingReturns(t *testing.T) {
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
		w.poll(t.Context())
		if l.repairs != c.repairs {
			t.Fatalf("%d: %d repairs, want %d", i, l.repairs, c.repairs)
		}
	}
}

func TestNextHostCheckRunsSoonerAfterNewFindingOrFailure(t *testing.T) {
	broken := []finding.Finding{finding.New(finding.FileChanged, "", "", "")}
	type check struct {
		found []finding.Finding
		err   error
		next  time.Duration
	}
	failed := errors.New("timed out")
	for sentence, checks := range map[string][]check{
		"a new finding is confirmed soon":   {{bypassFindings, nil, retryPause}, {bypassFindings, nil, checkPause}},
		"a failed check is always repeated": {{nil, failed, retryPause}, {nil, failed, retryPause}},
		"only a failed repair is hurried":   {{broken, nil, 0}, {broken, nil, retryPause}, {nil, failed, retryPause}},
		"never twice in a row":              {{broken, nil, 0}, {slices.Concat(broken, bypassFindings), nil, retryPause}},
	} {
		a := newWatchedHost(t)
		a.m.Clock.Stop()
		a.c.Checks = a.script.asChecks()
		w := accessWatch{m: a.Monitor}
		for i, c := range checks {
			a.script.findings = c.found
			a.script.err = c.err
			pause := w.poll(t.Context())
			if next := w.nextCheckAt - a.m.Clock.Boot(); a.script.checks != i+1 || next != c.next ||
				pause != pollPause {
				t.Errorf("%s: %d checks, the next in %v, a pause of %v", sentence, a.script.checks, next, pause)
			}
			a.m.Clock.Pass(c.next)
		}
	}
}

func TestOldFindingIsKeptOnlyIfUnreadableFilePreventsRecheck(t *testing.T) {
	planted := finding.New(finding.SudoersOfNoGrant, "a", "", "")
	other := finding.New(finding.SudoersOfNoGrant, "b", "", "")
	unread := finding.New(finding.SudoersRefused, "", "", "")
	if got := stillCounted([]finding.Finding{planted}, []finding.Finding{other}); len(got) > 0 {
		t.Errorf("another finding keeps %+v", got)
	}
	if got := stillCounted([]finding.Finding{planted}, []finding.Finding{planted, unread}); len(got) > 0 {
		t.Errorf("%+v is listed twice", got)
	}
	if got := stillCounted([]finding.Finding{unread},
		finding.CannotRead("/etc/other", os.ErrPermission)); len(got) > 0 {
		t.Errorf("%+v outlasts its cause", got)
	}
}

func TestInterruptedOrFailedCheckCausesNoRepairsOrFindings(t *testing.T) {
	a := newWatchedHost(t)
	l := &scriptedCheck{fingerprint: "1", findings: []finding.Finding{{Kind: finding.Written}}, err: context.Canceled}
	a.c.Checks = l.asChecks()
	a.c.Checks.Repair = func(context.Context) error { l.repairs++; return nil }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	(&accessWatch{m: a.Monitor}).poll(ctx)
	if l.repairs > 0 || len(a.Snapshot().Findings.All) > 0 {
		t.Errorf("%d repairs, %+v", l.repairs, a.Snapshot().Findings)
	}
}

// A change during a check that found nothing is left to the next poll.
func TestCheckWithoutFindingsIsNotRepeatedAtOnce(t *testing.T) {
	a := newWatchedHost(t)
	a.c.Checks.Access = func(context.Context) ([]finding.Finding, error) {
		a.script.checks++
		a.script.fingerprint += "+"
		return nil, nil
	}
	w := accessWatch{m: a.Monitor}
	for want := 1; want <= 2; want++ {
		w.poll(t.Context())
		if a.script.checks != want {
			t.Fatalf("%d checks, want %d", a.script.checks, want)
		}
	}
}

func TestEachFindingIsLoggedOnceWithItsMeaning(t *testing.T) {
	a := newWatchedHost(t)
	a.script.findings = []finding.Finding{{ID: "written", Kind: finding.Written}, {ID: "mended", Kind: finding.Restorable},
		{ID: "unfit", Kind: finding.Unfit}, {ID: "allowed", Kind: finding.OtherWay, Accepted: true}}
	a.c.Checks = a.script.asChecks()
	a.c.Checks.Repair = func(context.Context) error { return errors.New("disk full") }
	(&accessWatch{m: a.Monitor}).poll(t.Context())
	a.logFindings("many", make([]finding.Finding, maxLogged+5))
	for text, want := range map[string]int{
		`restoring the configuration" id=written`: 1, `BYPASSED" id=written`: 1, "id=written": 2,
		`restoring it" id=mended`: 1, `failed" id=mended`: 1, "id=mended": 2, "id=unfit": 1,
		`host.yaml" id=allowed`: 1, "id=allowed": 1, "disk full": 1, "many": maxLogged + 1, "more=5": 1,
	} {
		if got := strings.Count(a.m.Log.String(), text); got != want {
			t.Errorf("%q is logged %d times, want %d\n%s", text, got, want, a.m.Log)
		}
	}
}

func TestOnlyAcceptedFindingsAreListedAsStandingPrivileges(t *testing.T) {
	got := AcceptedPrivileges([]finding.Finding{{ID: "open"}, {ID: "allowed", Accepted: true}})
	if len(got) != 1 || got[0].Subject != "allowed" {
		t.Errorf("%+v", got)
	}
}

func TestStateIsPublishedAfterEachCheckAndChangeOfMode(t *testing.T) {
	a := newWatchedHost(t)
	for i, c := range []struct {
		mode      statement.Mode
		published bool
	}{{statement.Enforcing, true}, {statement.Enforcing, true}, {statement.Observing, true},
		{statement.Observing, false}} {
		a.c.Changed = clock.NewEvent()
		a.setFindings(nil, string(c.mode))
		if (len(a.c.Changed) == 1) != c.published {
			t.Errorf("%d: want %+v", i, c)
		}
	}
}

func TestAHostIsCheckedAgainWhenItsModeOrItsLoginsChange(t *testing.T) {
	h := newWatchedHost(t)
	h.c.Checks = h.script.asChecks()
	w := accessWatch{m: h.Monitor}
	want := func(when string, isChecked bool) {
		t.Helper()
		if h.Monitor.State().Checking == isChecked {
			t.Errorf("%s, the host is checked: %t", when, !isChecked)
		}
	}
	chain := h.m.Deployment.Chain
	revise := func(edit func(*policy.Role)) {
		t.Helper()
		h.m.Deployment.Chain = chain
		chain = hosttest.NextRevision(h.m.Deployment, func(doc *policy.Document) {
			doc.Roles = maps.Clone(doc.Roles)
			role := doc.Roles["db-admin"]
			edit(&role)
			doc.Roles["db-admin"] = role
		})
		if err := h.TakePolicy(chain.Proofs()[chain.Ref().Revision-1]); err != nil || h.revision() != chain.Ref().Revision {
			t.Fatalf("the host did not take the revision: %v\n%s", err, h.m.Log)
		}
	}

	want("at the start", false)
	h.observe()
	w.poll(t.Context())
	h.m.Enforce()
	want("after enforce", false)
	w.poll(t.Context())
	want("after the check", true)

	revise(func(r *policy.Role) { r.Longest += 60 })
	want("after a revision that the checks do not depend on", true)
	revise(func(r *policy.Role) { r.Accounts = []statement.Account{"postgres", "root"} })
	want("after a revision that adds a login", false)

	check := h.c.Checks.Access
	h.c.Checks.Access = func(ctx context.Context) ([]finding.Finding, error) {
		h.c.Checks.Access = check
		revise(func(r *policy.Role) { r.Accounts = []statement.Account{"app"} })
		return nil, nil
	}
	w.poll(t.Context())
	want("after a revision during the check", false)
	w.poll(t.Context())
	want("after the next check", true)
}
