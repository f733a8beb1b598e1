package simulate

import (
	"os"
	"strings"
	"testing"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/statement"
)

const examples = "../../../packaging/examples/"

func read(t *testing.T, name string) []byte {
	t.Helper()
	text, err := os.ReadFile(examples + name)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func example(t *testing.T) policy.Document {
	t.Helper()
	doc, err := policyfile.Read("policy.yaml", read(t, "policy.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	return doc
}

func play(t *testing.T, doc policy.Document, text string) []Result {
	t.Helper()
	scenarios, err := policyfile.ParseScenarios("scenarios.yaml", []byte(text), &doc, noon)
	if err != nil {
		t.Fatal(err)
	}
	got, err := Run(doc, scenarios)
	if err != nil {
		t.Fatal(err)
	}
	return got
}

const noon statement.Time = 1796122800 // 2026-12-01T11:00:00Z

// TestExamplePolicyPassesItsScenarios runs packaging/examples/scenarios.yaml against the policy beside it.
func TestExamplePolicyPassesItsScenarios(t *testing.T) {
	got := play(t, example(t), string(read(t, "scenarios.yaml")))
	endings := map[policyfile.Ending]int{}
	for _, p := range got {
		endings[p.Got]++
		if wrong := p.Differences(); len(wrong) > 0 {
			t.Errorf("%s (line %d): %v", p.Name, p.Line, wrong)
		}
	}
	if len(endings) != 3 || len(got) < 25 {
		t.Errorf("%d scenarios end in %v", len(got), endings)
	}
}

// TestEveryExampleRoleHasAScenario fails if somebody adds a role to the example without a scenario.
func TestEveryExampleRoleHasAScenario(t *testing.T) {
	tried := map[statement.RoleName]bool{}
	for _, p := range play(t, example(t), string(read(t, "scenarios.yaml"))) {
		tried[p.Role] = true
	}
	for name := range example(t).Roles {
		if !tried[name] {
			t.Errorf("no scenario asks for %s", name)
		}
	}
}

// TestExampleScenariosFailIfPolicyIsWeakened weakens the example in ways that a reviewer may miss. A scenario must then
// fail.
func TestExampleScenariosFailIfPolicyIsWeakened(t *testing.T) {
	for what, change := range map[string]struct {
		role statement.RoleName
		weak func(*policy.Role)
	}{
		"one group is enough": {"root", func(r *policy.Role) { r.And = nil }},
		"any key asks":        {"root", func(r *policy.Role) { r.Factors.Ask = policy.NoFactor }},
		"any key approves":    {"root", func(r *policy.Role) { r.Factors.Approve = policy.NoFactor }},
		"no ticket":           {"root", func(r *policy.Role) { r.Ticket = "" }},
		"no reason":           {"root", func(r *policy.Role) { r.ReasonLeast = 0 }},
		"twice as long": {"root", func(r *policy.Role) {
			r.Longest = 7200
			r.Default = 7200
		}},
		"engineers too": {"root", func(r *policy.Role) {
			r.Eligible = append(r.Eligible, "engineers")
		}},
		"any host": {"db-admin", func(r *policy.Role) { r.Hosts = policy.Selector{Any: true} }},
		"no approval": {"db-admin", func(r *policy.Role) {
			r.Approvals = policy.Approvals{None: true}
			r.Fallback = nil
			r.PlainKey = true
		}},
		"at any hour":               {"db-admin", func(r *policy.Role) { r.Hours = nil }},
		"from anywhere":             {"db-admin", func(r *policy.Role) { r.Networks = nil }},
		"security approves at once": {"db-admin", func(r *policy.Role) { r.Fallback[0].After = 60 }},
		"gwen for ever": {"db-admin", func(r *policy.Role) {
			r.Eligible = append(r.Eligible, "gwen")
			r.Dated = r.Dated[1:]
		}},
		"a plain key deploys":           {"web-deploy", func(r *policy.Role) { r.PlainKey = true }},
		"rescue asks somebody":          {"rescue", func(r *policy.Role) { r.Emergency = false }},
		"the backup of every host":      {"db-backup", func(r *policy.Role) { r.Active[0].Hosts = nil }},
		"engineers are no longer asked": {"db-admin", func(r *policy.Role) { r.Eligible = nil }},
	} {
		t.Run(what, func(t *testing.T) {
			doc := example(t)
			role := doc.Roles[change.role]
			change.weak(&role)
			doc.Roles[change.role] = role
			doc = doc.Sorted()
			if err := doc.CheckRules(); err != nil {
				t.Fatal(err)
			}
			for _, p := range play(t, doc, string(read(t, "scenarios.yaml"))) {
				if !p.Matches() {
					return
				}
			}
			t.Error("every scenario still passes")
		})
	}
}

func TestScenarioResultListsOnlyUnmetExpectations(t *testing.T) {
	got := play(t, example(t), `
hosts: {db1: {tier: db}}
scenarios:
  - {name: a, person: alice, asks: db-admin, hosts: [db1], approved_by: [bob], then: granted, until: 2026-12-01T13:00:00Z}
  - {name: b, person: alice, asks: db-admin, hosts: [db1], then: granted}
  - {name: c, person: bob, asks: db-admin, hosts: [db1], then: refused, because: not a member}
  - {name: late, person: alice, asks: db-admin, hosts: [db1], approved_by: [{who: bob, after: 5m}, {who: carol, after: 20h}], then: granted, because: carol's approval}
  - {name: never, person: alice, asks: db-admin, hosts: [db1], approved_by: [{who: bob, after: 60h}], then: pending, because: it is expired by then}
  - {name: d, person: alice, asks: db-admin, hosts: [db1], approved_by: [dave], then: pending}
`)
	for i, want := range [][]Difference{
		{{"until", "2026-12-01T13:00:00Z", "2026-12-01T12:00:00Z"}},
		{{"then", "granted", "pending"}},
		{{"because", "not a member", "bob is not eligible for role db-admin (code not-eligible)"}},
		nil,
		nil,
		nil,
	} {
		wrong := got[i].Differences()
		if len(wrong) != len(want) || (len(want) == 1 && wrong[0] != want[0]) {
			t.Errorf("%s: got %v, want %v", got[i].Name, wrong, want)
		}
	}
	if explanation := got[5].Explanation; !strings.Contains(explanation, "waits for 1 of bob, carol, gwen") ||
		!strings.Contains(explanation, "dave's approval") {
		t.Errorf("pending says %q", explanation)
	}
}

// TestThreat_SimulationDoesNotChangeThePolicy checks that a simulation does not change the caller's document.
func TestThreat_SimulationDoesNotChangeThePolicy(t *testing.T) {
	doc := example(t)
	again := example(t)
	play(t, doc, string(read(t, "scenarios.yaml")))
	if lines := policyfile.Difference(&again, &doc); len(lines) > 0 {
		t.Errorf("the policy was changed: %v", lines)
	}
}

func TestBecauseMatchesTheCodeOrPartOfTheText(t *testing.T) {
	const own, night = "approved_by: [alice], then: pending", "at: 2026-12-01T22:00:00Z, then: refused"
	for _, c := range []struct {
		scenario, because string
		matches           bool
	}{
		{own, "decision-own", true},
		{own, "you cannot approve or deny your own request", true},
		{own, "decision-not-approver", false},
		{own, "decision", false},
		{night, "only available during its configured hours", true},
	} {
		p := play(t, example(t), "at: 2026-12-01T11:00:00Z\nhosts: {db1: {tier: db}}\nscenarios:\n"+
			"  - {name: x, person: alice, asks: db-admin, hosts: [db1], "+c.scenario+", because: "+c.because+"}\n")[0]
		if p.Matches() != c.matches {
			t.Errorf("because: %s: %v", c.because, p.Differences())
		}
	}
}
