package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

func TestABlockerHasNoOtherRight(t *testing.T) {
	type (
		document = policy.Document
		entry    = policy.PersonEntry
	)
	const blocker = "mallory"
	for _, c := range []struct {
		edit func(*document, *entry, *policy.Role)
		want string
	}{
		{func(_ *document, e *entry, _ *policy.Role) { e.Account = "hr" }, "has an account"},
		{func(_ *document, e *entry, _ *policy.Role) { e.Subjects = map[statement.IssuerName]string{"corp": "1"} }, "has subjects"},
		{func(_ *document, e *entry, _ *policy.Role) {
			e.Passkeys = append(e.Passkeys, brokertest.Passkey("hr").Key())
		}, "has a passkey"},
		{func(d *document, _ *entry, _ *policy.Role) { d.Stewards.People = []statement.Person{blocker} }, "is a steward"},
		{func(d *document, _ *entry, _ *policy.Role) {
			d.Breakglass = &policy.Breakglass{Custodians: map[policy.CustodianName]statement.Key{blocker: ""}}
		}, "is a steward or a custodian"},
		{func(_ *document, _ *entry, r *policy.Role) { r.Eligible = []policy.Name{blocker} }, "is named in role"},
		{func(_ *document, _ *entry, r *policy.Role) { r.Review.By = []policy.Name{blocker} }, "is named in role"},
	} {
		doc := brokertest.New(t, brokertest.WithBlocker).Chain.Current()
		user := doc.People[blocker]
		role := doc.Roles["db-admin"]
		role.Review = &policy.EligibilityReview{By: []policy.Name{"bob"}}
		c.edit(doc, &user, &role)
		doc.People[blocker] = user
		doc.Roles["db-admin"] = role
		if got := fmt.Sprint(doc.CheckRules()); strings.Count(got, "can only block") != 1 || !strings.Contains(got, "also "+c.want) {
			t.Errorf("want only that it %s: %s", c.want, got)
		}
	}
}

func TestAddingBlockerWaitsForPolicyDelayButRemovingDoesNot(t *testing.T) {
	with := *brokertest.New(t, brokertest.WithBlocker).Chain.Current()
	with.Stewards.Delay = 3600
	without := with
	without.Blockers = nil
	if !without.Delays(&with) || with.Delays(&without) {
		t.Errorf("adding waits: %v; removing waits: %v", without.Delays(&with), with.Delays(&without))
	}
}
