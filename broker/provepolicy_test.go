package broker_test

import (
	"strings"
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Not the policy of the day when the dossier was made.
func TestGrantProofIsCheckedAgainstCurrentPolicy(t *testing.T) {
	only := func(names ...policy.Name) func(*policy.Role) { return func(r *policy.Role) { r.Eligible = names } }
	approvers := func(count int, names ...policy.Name) func(*policy.Role) {
		return func(r *policy.Role) { r.Approvals = policy.Approvals{Count: count, From: names} }
	}
	longest := func(d statement.Seconds) func(*policy.Role) {
		return func(r *policy.Role) {
			r.Longest = d
			r.Default = min(r.Default, d)
		}
	}
	role := func(change func(*policy.Role)) func(*policy.Document) { return changeRole("db-admin", change) }
	newKey := func(person statement.Person) func(*policy.Document) {
		return func(doc *policy.Document) {
			entry := doc.People[person]
			entry.Keys = []statement.Key{publicKeyOf(string(person) + " new")}
			doc.People[person] = entry
		}
	}
	without := func(doc *policy.Document) { delete(doc.Roles, "db-admin") }
	with := func(doc *policy.Document) { doc.Roles["db-admin"] = newDeployment(t).Chain.Current().Roles["db-admin"] }
	cases := map[string]struct {
		revisions []func(*policy.Document)
		why       string            // "" when the grant still holds
		window    statement.Seconds // its length, then
	}{
		"nothing changed": {nil, "", 1800},
		"somebody else's role changed": {[]func(*policy.Document){changeRole("root", longest(600))}, "",
			1800},
		"the holder lost eligibility": {[]func(*policy.Document){role(only("erin"))}, "not eligible", 0},
		"the approver was removed": {[]func(*policy.Document){role(approvers(1, "carol"))}, "not an approver",
			0},
		"one approval no longer is enough": {[]func(*policy.Document){role(approvers(2, "approvers"))},
			"approvals still needed: 1", 0},
		"the approver's key was rotated":     {[]func(*policy.Document){newKey("bob")}, "does not belong to them", 0},
		"the holder's key was rotated":       {[]func(*policy.Document){newKey("alice")}, "does not belong to them", 0},
		"an uninvolved key was rotated":      {[]func(*policy.Document){newKey("carol")}, "", 1800},
		"the role is gone":                   {[]func(*policy.Document){without}, "no such role", 0},
		"the role was gone for one revision": {[]func(*policy.Document){without, with}, "does not exist in policy revision", 0},
		"the role's longest was cut":         {[]func(*policy.Document){role(longest(600))}, "", 600},
		"the role's longest was cut, and raised": {[]func(*policy.Document){role(longest(600)), role(longest(3600))},
			"", 600},
		"the role's longest was raised": {[]func(*policy.Document){role(longest(8 * 3600))}, "", 1800},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			dep := newDeployment(t)
			p := dep.signRequest("alice", "db-admin", "db1")
			d := dep.dossier(p, dep.signApproval("bob", p))
			for _, change := range c.revisions {
				dep.revise(change)
			}
			g, err := broker.Prove(dep.Chain, d)
			if (err == nil) != (c.why == "") || (err != nil && !strings.Contains(err.Error(), c.why)) {
				t.Fatalf("got %v, want %q", err, c.why)
			}
			if err == nil && g.Until.Sub(g.From) != c.window {
				t.Errorf("window of %d s, want %d", g.Until.Sub(g.From), c.window)
			}
		})
	}
}

// A host or broker with an old policy must notice: each statement names the newest policy that its signer had.
func TestGrantProofCannotBeVerifiedUntilTheRevisionItNamesIsKnown(t *testing.T) {
	dep := newDeployment(t)
	old := dep.Chain
	dep.revise(changeRole("root", func(r *policy.Role) { r.Longest = 7200 }))
	p := dep.signRequest("alice", "db-admin", "db1")
	d := dep.dossier(p, dep.signApproval("bob", p))
	if _, err := broker.Prove(old, d); broker.KindOf(err) != broker.Unavailable {
		t.Errorf("behind: %v", err)
	}
	if _, err := broker.Prove(dep.Chain, d); err != nil {
		t.Errorf("caught up: %v", err)
	}
}
