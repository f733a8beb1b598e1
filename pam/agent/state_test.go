//go:build root

package agent

import (
	"errors"
	"slices"
	"testing"
	"time"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/protocol/hoststate"
	"pim-ssh/pam/doctor/health"
	"pim-ssh/pam/finding"
	"pim-ssh/pam/hosttest"
)

// monitor returns a health.Monitor for the agent, without any checks.
func (a *testAgent) monitor() *health.Monitor {
	return health.New(health.Config{Agent: a, Clock: a.clock, Log: a.log, RunDir: a.config.RunDir})
}

// For each fault, the state says of a role what a real question under a grant of that role is then answered.
func TestReportedHostStateMatchesActualLoginAndSudoDecisions(t *testing.T) {
	withholding := func(parts string) func(*machine, *testAgent) {
		return func(_ *machine, a *testAgent) {
			a.SetFindings([]finding.Finding{{ID: "planted", Where: "/etc", What: "it is planted", Next: "remove it",
				Kind: "widens", Withholds: finding.Parts(parts)}})
		}
	}
	for sentence, c := range map[string]struct {
		fault func(*machine, *testAgent)
		id    string // of the condition that refuses; "": none does
	}{
		"nothing is wrong":       {func(*machine, *testAgent) {}, ""},
		"a finding only alarms":  {withholding(""), ""},
		"logins are withheld":    {withholding("logins"), "planted"},
		"sudo is withheld":       {withholding("sudo"), "planted"},
		"sudo is too old":        {func(_ *machine, a *testAgent) { a.ledger.SetSudoError(errors.New("old")) }, "version_sudo"},
		"the policy has forked":  {(*machine).forkPolicy, "granting_stopped"},
		"it is a copy":           {func(_ *machine, a *testAgent) { a.ledger.SetCopied(true) }, "granting_stopped"},
		"the clock was set back": {func(m *machine, _ *testAgent) { m.Clock.Set(-time.Hour, 0) }, "granting_stopped"},
		"the grace has run out":  {func(m *machine, _ *testAgent) { m.Clock.Set(0, 24*time.Hour) }, "contact_stale"},
		"systemd opens no unit": {func(m *machine, _ *testAgent) { m.Units.OpenError = errors.New("no systemd") },
			"grant_not_opened"},
	} {
		t.Run(sentence, func(t *testing.T) {
			d := brokertest.New(t, func(doc *policy.Document) {
				role := doc.Roles["db-admin"]
				role.Offline = policy.Offline{Mode: policy.OfflineGrace, Grace: 900}
				doc.Roles["db-admin"] = role
			})
			m := newMachine(t, d)
			m.Enforce()
			a := m.startAgent()
			a.reconcile(t.Context())
			if err := a.takeBeat(a.clock.Now()); err != nil {
				t.Fatal(err)
			}
			c.fault(m, a)
			if err := a.takeGrant(hosttest.DBAdminGrant("alice", "db1")(d)); err != nil {
				t.Fatal(err)
			}
			a.reconcile(t.Context())
			state := a.monitor().State()
			live, sudo := a.sudoGrantsNow(hosttest.AliceUID, "alice")
			sudo.allow = len(live) > 0
			for part, r := range map[string]verdict{"logins": a.decideLoginNow("postgres"), "sudo": sudo} {
				refuses := slices.ContainsFunc(state.Findings, func(c hoststate.Finding) bool {
					return c.RefusesRole("db-admin") && slices.Contains(c.Refuses, part)
				})
				if refuses == r.allow {
					t.Errorf("%s: allowed %v (%v), and the state says %+v", part, r.allow, r.why, state)
				}
			}
			first, _ := state.Refusal()
			if err := state.Check(); err != nil || first.ID != c.id || (c.id != "" && first.Next == "") ||
				state.Granting() != (c.id == "") {
				t.Errorf("%+v, %v: want the cause %q with a cure", state, err, c.id)
			}
		})
	}
}

func TestHostStateListsFaultsThatWouldRefuseNextGrant(t *testing.T) {
	for id, fault := range map[string]func(*machine, *testAgent){
		"policy_expired": func(m *machine, a *testAgent) {
			m.Clock.Pass(a.ledger.Chain().Current().Expires.Sub(a.clock.Now()).Std())
		},
		"clock_skew": func(_ *machine, a *testAgent) { _ = a.takeBeat(a.clock.Now() + 40) },
		"agent_stuck": func(m *machine, a *testAgent) {
			a.progress.busySince.Store(int64(a.clock.Boot()))
			m.Clock.Pass(stuckAfter)
		},
		"account_unusable": func(_ *machine, a *testAgent) {
			a.SetFindings([]finding.Finding{
				{ID: "account_unusable", Where: "nobody", Fails: "logins", Account: "nobody"},
				{ID: "account_unusable", Where: "postgres", Fails: "logins", Account: "postgres"}})
		},
	} {
		t.Run(id, func(t *testing.T) {
			m := newMachine(t, brokertest.New(t, nil))
			m.Enforce()
			a := m.startAgent()
			fault(m, a)
			state := a.monitor().State()
			if first, _ := state.Refusal(); first.ID != id || first.Where == "nobody" ||
				!first.RefusesRole("db-admin") {
				t.Errorf("%+v", state)
			}
		})
	}
}
