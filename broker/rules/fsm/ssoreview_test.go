package fsm

import (
	"testing"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestAccessReviewCanKeepOrRemoveSSOUsers(t *testing.T) {
	for name, c := range map[string]struct {
		role    statement.RoleName
		user    statement.Person
		keep    bool
		refusal broker.Code // under rules 10
	}{
		"keep a member of a group":              {"ops", "zoe@corp", true, ""},
		"remove a member of a group":            {"ops", "zoe@corp", false, ""},
		"keep a listed user who has a subject":  {"ops", "erin", true, ""},
		"remove the reviewer's SSO name":        {"ops", "carol@corp", false, ""},
		"keep the reviewer's SSO name":          {"ops", "carol@corp", true, "same-user"},
		"a user of another identity provider":   {"ops", "zoe@github", true, "not-eligible"},
		"a user whom the policy does not list":  {"ops", "zoe", true, "not-eligible"},
		"an SSO user in a role without a group": {"db-admin", "zoe@corp", true, "not-eligible"},
	} {
		t.Run(name, func(t *testing.T) {
			// Release 0.6.0 logs its refusal of a listed user, but cannot read the name of an SSO user, and logs nothing.
			before := broker.Code("not-eligible")
			if c.user.FromDirectory() {
				before = "rules-too-old"
			}
			for rules, refusal := range map[int]broker.Code{9: before, 10: c.refusal} {
				dep := newDeploymentUnder(t, rules)
				next := dep.draftRevision(func(doc *policy.Document) {
					addDirectory(doc)
					changeRole(c.role, func(r *policy.Role) {
						r.Review = &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day, By: []policy.Name{"carol"}}
					})(doc)
				})
				next.V = policy.SSOVersion
				dep.accept(signPolicy(t, next, "dave"))
				answer := dep.sign(statement.Attestation{Head: dep.head(statement.KindAttestation, "carol"), Role: c.role,
					People: []statement.Person{c.user}, Keep: c.keep, Reason: "quarterly"}, key("carol"))
				if refusal == "" {
					dep.accept(answer)
				} else if isLogged := dep.refuseWith(refusal, answer); isLogged == (refusal == "rules-too-old") {
					t.Errorf("under rules %d, the refusal is in the audit log: %v", rules, isLogged)
				}
			}
		})
	}
}
