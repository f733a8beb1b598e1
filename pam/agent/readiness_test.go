package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/hoststate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/ledger"
)

// watchedHost is an agent whose doctor finds what a test says, and whose watches look when the test says so.
type watchedHost struct {
	*Agent
	m        *machine
	script   *scriptedWatch
	health   []finding.Finding
	doctor   doctorWatch
	reporter stateReporter
}

func newWatchedHost(t *testing.T) *watchedHost {
	h := &watchedHost{m: newMachine(t, brokertest.New(t, nil)), script: &scriptedWatch{fingerprint: "1"}}
	h.m.enforce()
	h.Agent = h.m.startAgent()
	h.Version, h.Watch = "0.6.0", h.script.watch()
	h.Watch.Findings = nil
	h.Watch.All = func(context.Context) ([]finding.Finding, error) { return slices.Clone(h.health), nil }
	h.doctor.a, h.reporter.a = h.Agent, h.Agent
	return h
}

// reports looks once, and returns the reports that this causes.
func (h *watchedHost) reports() (all []statement.Report) {
	h.doctor.look(h.m.t.Context())
	h.reporter.report(h.assess())
	for len(h.Reports.Queue) > 0 {
		all = append(all, <-h.Reports.Queue)
	}
	return all
}

func (h *watchedHost) wantReport(mode statement.Mode, items ...string) {
	h.m.t.Helper()
	got := h.reports()
	if len(got) != 1 || got[0].What != statement.HostReady || got[0].Mode != mode || got[0].Version != "0.6.0" ||
		!slices.EqualFunc(got[0].Items, items, strings.HasPrefix) {
		h.m.t.Fatalf("reported %+v, want %s with %q", got, mode, items)
	}
}

func (h *watchedHost) wantNoReport() {
	h.m.t.Helper()
	if got := h.reports(); len(got) != 0 {
		h.m.t.Fatalf("reported %+v", got)
	}
}

func (h *watchedHost) observe() {
	h.m.t.Helper()
	if err := os.Remove(h.EnforcingDir); err != nil {
		h.m.t.Fatal(err)
	}
}

func TestReadinessIsReportedOnChangeAndDaily(t *testing.T) {
	h := newWatchedHost(t)
	h.health = []finding.Finding{{ID: "broker_unreachable", Where: "b1", Kind: finding.Connection},
		{ID: "disk_full", Where: "/run", What: "it is full", Next: "make room", Kind: finding.Unfit}}
	h.wantReport(statement.Enforcing, "disk_full: /run: it is full; try: make room")
	h.wantNoReport()
	// What root accepted is no alarm.
	h.setFindings([]finding.Finding{{ID: "mode", Where: "/etc/sudoers", What: "of mode 0666", Kind: "other_way",
		Accepted: true}})
	h.wantNoReport()
	if items := h.acceptedFindings(); len(items) != 1 ||
		items[0].Text() != "accepted: mode: of mode 0666, at /etc/sudoers" {
		t.Errorf("operators do not see what is accepted: %+v", items)
	}
	h.setFindings(wayPast)
	h.wantReport(statement.Enforcing, "sshd_not_included: sshd: sshd does not read our file", "disk_full")
	h.m.clock.pass(repeatAfter)
	h.wantReport(statement.Enforcing, "sshd_not_included", "disk_full")
}

// A finding that comes and goes uses up the ration. The state is right all the same, bad news still reaches the record
// at once, and the record has the newest state when the hour is over.
func TestBadNewsIsReportedWhenTheRationIsUsedUp(t *testing.T) {
	h := newWatchedHost(t)
	count := 0
	for i := range 60 {
		h.setFindings(wayPast[:i%2])
		count += len(h.reports())
		if got := len(h.HostState().Findings); got != i%2 {
			t.Fatalf("change %d: the state has %d conditions", i, got)
		}
	}
	if count != maxReports {
		t.Errorf("%d reports, want %d", count, maxReports)
	}
	h.setFindings([]finding.Finding{{ID: "linger", Where: "postgres", What: "postgres lingers"}})
	h.wantReport(statement.Enforcing, "linger")
	h.setFindings(nil)
	h.wantNoReport()
	h.observe()
	h.wantReport(statement.Observing)
	h.m.enforce()
	h.setFindings(wayPast)
	h.wantReport(statement.Enforcing, "sshd_not_included")
	h.setFindings(nil)
	h.wantNoReport()
	h.m.clock.pass(reportPeriod + time.Second)
	h.wantReport(statement.Enforcing)
}

// However often root switches, the record never says "enforcing" of a host that observes, and it does not fill up.
func TestTheRecordLearnsThatAHostStoppedEnforcing(t *testing.T) {
	h := newWatchedHost(t)
	all := h.reports()
	for i := range 200 {
		h.observe()
		if all = append(all, h.reports()...); all[len(all)-1].Mode != statement.Observing ||
			h.HostState().Mode != statement.Observing {
			t.Fatalf("switch %d: the record says %s, the state %s", i, all[len(all)-1].Mode, h.HostState().Mode)
		}
		if i < maxModeReports && len(all) != 2*i+2 {
			t.Fatalf("switch %d: %d reports, want each change", i, len(all))
		}
		h.m.enforce()
		all = append(all, h.reports()...)
	}
	if most := 2 * (maxModeReports + maxReports); len(all) > most {
		t.Errorf("%d reports in an hour, want at most %d", len(all), most)
	}
}

func TestTheDoctorLooksAgain(t *testing.T) {
	for sentence, change := range map[string]func(*watchedHost){
		"soon after a new finding, which may be true for a moment only": func(h *watchedHost) {
			h.m.clock.pass(retryLookPause + time.Second)
		},
		"when a file has changed":   func(h *watchedHost) { h.script.fingerprint = "2" },
		"when the mode has changed": (*watchedHost).observe,
	} {
		t.Run(sentence, func(t *testing.T) {
			h := newWatchedHost(t)
			if state := h.HostState(); !state.Checking {
				t.Errorf("before the first look: %+v", state)
			}
			h.health = []finding.Finding{{ID: "agent_behind", Where: "agent"}}
			h.wantReport(statement.Enforcing, "agent_behind")
			h.health = nil
			h.wantNoReport()
			change(h)
			h.wantReport(h.mode())
			if state := h.HostState(); state.Checking || len(state.Findings) != 0 {
				t.Errorf("%+v", state)
			}
		})
	}
}

// For each fault, the state says of a role what a real question under a grant of that role is then answered.
func TestTheStateAgreesWithTheAnswers(t *testing.T) {
	withholding := func(parts string) func(*machine, *Agent) {
		return func(_ *machine, a *Agent) {
			a.setFindings([]finding.Finding{{ID: "planted", Where: "/etc", What: "it is planted", Next: "remove it",
				Kind: "widens", Withholds: finding.Parts(parts)}})
		}
	}
	for sentence, c := range map[string]struct {
		fault func(*machine, *Agent)
		id    string // of the condition that refuses; "": none does
	}{
		"nothing is wrong":       {func(*machine, *Agent) {}, ""},
		"a finding only alarms":  {withholding(""), ""},
		"logins are withheld":    {withholding("logins"), "planted"},
		"sudo is withheld":       {withholding("sudo"), "planted"},
		"sudo is too old":        {func(_ *machine, a *Agent) { a.Ledger.Unfit = errors.New("old") }, "version_sudo"},
		"the policy has forked":  {func(_ *machine, a *Agent) { a.Ledger.Halt = errors.New("f") }, "granting_stopped"},
		"it is a copy":           {func(_ *machine, a *Agent) { a.Ledger.Copy = ledger.ErrCopy }, "granting_stopped"},
		"the clock was set back": {func(m *machine, _ *Agent) { m.clock.set(-time.Hour, 0) }, "granting_stopped"},
		"the grace has run out": {func(_ *machine, a *Agent) {
			a.Ledger.Contact = ledger.ContactAt(a.Clock.Now().Add(-statement.Day), a.Clock)
		}, "contact_stale"},
		"systemd opens no unit": {func(m *machine, _ *Agent) { m.units.openError = errors.New("no systemd") },
			"grant_not_opened"},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, func(doc *policy.Document) {
				role := doc.Roles["db-admin"]
				role.Offline = policy.Offline{Mode: policy.OfflineGrace, Grace: 900}
				doc.Roles["db-admin"] = role
			})
			m := newMachine(t, d)
			m.enforce()
			a := m.startAgent()
			a.reconcile(t.Context())
			if err := a.TakeBeat(a.Clock.Now()); err != nil {
				t.Fatal(err)
			}
			c.fault(m, a)
			if err := a.TakeDossier(dbAdminDossier("alice", "db1")(d)); err != nil {
				t.Fatal(err)
			}
			a.reconcile(t.Context())
			state := a.HostState()
			_, sudo := a.sudoGrantsNow(aliceUID, "alice")
			for part, r := range map[string]verdict{"logins": a.judgeLoginNow("postgres"), "sudo": sudo} {
				refuses := slices.ContainsFunc(state.Findings, func(c hoststate.Finding) bool {
					return c.RefusesRole("db-admin") && slices.Contains(c.Refuses, part)
				})
				if refuses == r.allow {
					t.Errorf("%s: allowed %v (%v), and the state says %+v", part, r.allow, r.why, state)
				}
			}
			first, _ := state.Refusal()
			if err := state.Check(); err != nil || first.ID != c.id || c.id != "" && first.Next == "" ||
				state.Granting() != (c.id == "") {
				t.Errorf("%+v, %v: want the cause %q with a cure", state, err, c.id)
			}
		})
	}
}

func TestTheStateNamesWhatWouldRefuseTheNextGrant(t *testing.T) {
	for id, fault := range map[string]func(*machine, *Agent){
		"policy_expired": func(m *machine, a *Agent) {
			m.clock.pass(a.Ledger.Chain.Current().Expires.Sub(a.Clock.Now()).Std())
		},
		"clock_skew": func(_ *machine, a *Agent) { _ = a.TakeBeat(a.Clock.Now() + 40) },
		"agent_stuck": func(m *machine, a *Agent) {
			a.readiness.busySince.Store(int64(a.Clock.Boot()))
			m.clock.pass(stuckAfter)
		},
		"account_unusable": func(_ *machine, a *Agent) {
			a.setFindings([]finding.Finding{
				{ID: "account_unusable", Where: "nobody", Fails: "logins", Account: "nobody"},
				{ID: "account_unusable", Where: "postgres", Fails: "logins", Account: "postgres"}})
		},
	} {
		t.Run(id, func(t *testing.T) {
			m := newMachine(t, brokertest.New(t, nil))
			m.enforce()
			a := m.startAgent()
			fault(m, a)
			state := a.HostState()
			if first, _ := state.Refusal(); first.ID != id || first.Where == "nobody" ||
				!first.RefusesRole("db-admin") {
				t.Errorf("%+v", state)
			}
		})
	}
}

func TestAnyFindingsFitAState(t *testing.T) {
	m := newMachine(t, brokertest.New(t, nil))
	m.enforce()
	a := m.startAgent()
	var many []finding.Finding
	for i := range 200 {
		many = append(many, finding.Finding{ID: "mode", Where: fmt.Sprint(i, "\x1b[2J\n"),
			What: strings.Repeat("é\xff", 400)})
	}
	many[199].Withholds = "logins"
	a.Ledger.Findings = ledger.NewFindings(many)
	state := a.HostState()
	if err := state.Check(); err != nil || len(state.Findings)+state.More != 200 || state.Granting() {
		t.Errorf("%d conditions and %d more, granting %v: %v", len(state.Findings), state.More, state.Granting(), err)
	}
}

func TestFindingsFitAReport(t *testing.T) {
	var many []finding.Finding
	for range 200 {
		many = append(many, finding.Finding{ID: "unread", Where: "a\x1b[2J\nb", What: strings.Repeat("é\xff", 400)})
	}
	items := itemsOf(many)
	if len(items) != statement.MaxItems || items[len(items)-1] != "and 101 more: pim-hostd doctor" {
		t.Errorf("%d items, the last %q", len(items), items[len(items)-1])
	}
	for _, item := range items {
		if err := statement.CheckText(item, statement.MaxItem); err != nil {
			t.Fatal(err)
		}
	}
	if got := itemsOf(many[:statement.MaxItems]); len(got) != statement.MaxItems ||
		!strings.HasPrefix(got[99], "unread") {
		t.Errorf("%d items, the last %q", len(got), got[len(got)-1])
	}
}
