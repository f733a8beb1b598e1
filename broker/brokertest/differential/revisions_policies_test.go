package differential

import (
	"maps"
	"math/rand/v2"
	"slices"

	"pim-ssh/broker/brokertest"
	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// The cost of checking a revision grows with its size, so these tests cut the generated policy down.

const anHour statement.Seconds = 3600

// plainPolicy replaces a policy by one with little more than stewards and custodians.
func plainPolicy(r *rand.Rand, doc *policy.Document) {
	*doc = brokertest.Policy(generate.Start, func(name string) statement.Key { return generate.Ed25519Key(name).Public })
	delete(doc.Roles, "db-admin")
	delete(doc.Roles, "root")
	for _, user := range stewardCandidates {
		editUser(doc, user, func(u *policy.PersonEntry) {
			u.Keys = append(u.Keys, generate.SecurityKey(string(user)).Public,
				generate.SecurityKey(string(user)+" 2").Public)
		})
	}
	editUser(doc, "bob", func(u *policy.PersonEntry) { u.Passkeys = []statement.Key{generate.Passkey("bob").Public} })
	doc.Page = generate.Page
	chooseStewards(r, doc)
	chooseStewardsMFA(r, doc)
	if generate.Chance(r, 85) {
		doc.Breakglass = threeCustodians()
		doc.Stewards.Delay = generate.Pick(r, 0, 2*anHour, 2*anHour)
	}
	doc.V = generate.Pick(r, doc.MinVersion(), policy.Version)
}

var stewardCandidates = []statement.Person{"alice", "bob", "carol", "dave"}

func chooseStewards(r *rand.Rand, doc *policy.Document) {
	leftOut := r.IntN(len(stewardCandidates))
	doc.Stewards.People = slices.Delete(slices.Clone(stewardCandidates), leftOut, leftOut+1)
	doc.Stewards.Threshold = generate.Pick(r, 1, 2, 2, 2, 3)
}

var stewardsMFA = []policy.FactorKind{policy.NoFactor, policy.SecurityKeyTouch, policy.SecurityKey}

func chooseStewardsMFA(r *rand.Rand, doc *policy.Document) {
	doc.Stewards.SecondFactor = generate.Pick(r, stewardsMFA...)
}

func threeCustodians() *policy.Breakglass {
	b := &policy.Breakglass{Needed: 2, Custodians: map[policy.CustodianName]statement.Key{}, Longest: anHour,
		Delay: anHour}
	for _, name := range []policy.CustodianName{"c1", "c2", "c3"} {
		b.Custodians[name] = generate.Ed25519Key("custodian " + string(name)).Public
	}
	return b
}

// authorityEdits change who must sign a revision of a plainPolicy, and whether it waits.
var authorityEdits = []generate.Edit{
	{Name: "renew", Apply: func(r *rand.Rand, doc *policy.Document) {
		doc.Expires = doc.Expires.Add(generate.Pick(r, -statement.Day, statement.Day))
	}},
	{Name: "lengthen a role", Apply: func(_ *rand.Rand, doc *policy.Document) {
		editRole(doc, "web-deploy", func(role *policy.Role) { role.Longest++ })
	}},
	{Name: "change the stewards", Apply: chooseStewards},
	{Name: "change the threshold", Apply: func(r *rand.Rand, doc *policy.Document) {
		doc.Stewards.Threshold += generate.Pick(r, -1, 1)
	}},
	{Name: "change the stewards' MFA", Apply: chooseStewardsMFA},
	{Name: "change the stewards' MFA and renew", Apply: func(r *rand.Rand, doc *policy.Document) {
		chooseStewardsMFA(r, doc)
		doc.Expires++
	}},
	{Name: "replace the stewards' keys", Apply: func(r *rand.Rand, doc *policy.Document) {
		for _, steward := range doc.Stewards.People {
			name := string(steward) + generate.Pick(r, " 3", " 4")
			editUser(doc, steward, func(u *policy.PersonEntry) {
				u.Keys = []statement.Key{generate.Ed25519Key(name).Public, generate.SecurityKey(name).Public}
			})
		}
	}},
	{Name: "change the delay", Apply: func(r *rand.Rand, doc *policy.Document) {
		doc.Stewards.Delay = generate.Pick(r, 0, 1, 2*anHour, 3*anHour)
	}},
	{Name: "halve the delay", Apply: func(_ *rand.Rand, doc *policy.Document) { doc.Stewards.Delay /= 2 }},
	{Name: "add or remove break-glass", Apply: func(_ *rand.Rand, doc *policy.Document) {
		if doc.Breakglass == nil {
			doc.Breakglass = threeCustodians()
		} else {
			doc.Breakglass = nil
			doc.Stewards.Delay = 0
		}
	}},
	breakglassEdit("change the custodians needed", func(_ *rand.Rand, b *policy.Breakglass) {
		b.Needed = 5 - b.Needed
	}),
	breakglassEdit("change the custodians' delay", func(r *rand.Rand, b *policy.Breakglass) {
		b.Delay += generate.Pick[statement.Seconds](r, -60, 60)
	}),
	breakglassEdit("lengthen break-glass sessions", func(_ *rand.Rand, b *policy.Breakglass) { b.Longest++ }),
	breakglassEdit("add or replace a custodian", func(r *rand.Rand, b *policy.Breakglass) {
		name := generate.Pick[policy.CustodianName](r, "c0", "c1")
		b.Custodians[name] = generate.Ed25519Key("custodian " + string(name) + generate.Pick(r, " 2", " 3")).Public
	}),
}

func breakglassEdit(name string, change func(*rand.Rand, *policy.Breakglass)) generate.Edit {
	return generate.Edit{Name: name, Apply: func(r *rand.Rand, doc *policy.Document) {
		if doc.Breakglass != nil {
			change(r, doc.Breakglass)
		}
	}}
}

// compactPolicy removes all but two randomly chosen roles from a generated policy.
func compactPolicy(r *rand.Rand, doc *policy.Document) {
	names := slices.Sorted(maps.Keys(doc.Roles))
	kept := []statement.RoleName{generate.Pick(r, names...), generate.Pick(r, names...)}
	maps.DeleteFunc(doc.Roles, func(name statement.RoleName, _ policy.Role) bool {
		return !slices.Contains(kept, name)
	})
}

// delayedPolicy is a compactPolicy with a delay, and with something to remove from every list. The user jo, the group
// spare and the job spare-job appear nowhere else. The role target has every kind of eligibility and approver.
func delayedPolicy(r *rand.Rand, doc *policy.Document) {
	compactPolicy(r, doc)
	doc.Breakglass = threeCustodians()
	doc.Stewards.Delay = 2 * anHour
	doc.OperatorSecondFactor = policy.NoFactor
	doc.Operators = []statement.Person{"dave", "kim"}
	doc.Auditors = []statement.Person{"frank", "kim"}
	doc.AuditorGroups = []policy.Name{"corp:audit"}
	doc.Groups["spare"] = []statement.Person{"alice", "kim"}
	doc.Machines["spare-job"] = policy.Machine{Issuer: "ci", Claims: map[string]string{"a": "1", "b": "2"},
		Lasts: anHour}
	for _, name := range []string{"jo", "kim"} {
		doc.People[statement.Person(name)] = policy.PersonEntry{Account: statement.Account(name),
			Keys:     []statement.Key{generate.Ed25519Key(name).Public, generate.SecurityKey(name).Public},
			Passkeys: []statement.Key{generate.Passkey(name).Public},
			Subjects: map[statement.IssuerName]string{"corp": "id-" + name, "partner": ""}}
	}
	limited := func(who policy.Name) []policy.Eligibility {
		return []policy.Eligibility{{Who: who, From: generate.Start, Until: generate.Start.Add(anHour),
			Hosts: &policy.Selector{Names: []statement.HostName{"db1", "db2"}}}}
	}
	doc.Roles["target"] = policy.Role{Hosts: policy.Selector{Any: true}, Accounts: []statement.Account{"reports"},
		Eligible: []policy.Name{"engineers", "kim"}, Dated: limited("bob"), Active: limited("carol"),
		Approvals: policy.Approvals{Count: 1, From: []policy.Name{"approvers", "kim"}},
		And:       []policy.Part{{Count: 1, From: []policy.Name{"kim", "security"}}},
		Fallback:  []policy.Fallback{{After: 600, From: []policy.Name{"kim", "on-call"}}},
		Review: &policy.EligibilityReview{Every: 90 * statement.Day, Within: statement.Day,
			By: []policy.Name{"approvers", "kim"}},
		Longest: anHour, Default: 600, Pending: anHour, Offline: policy.Offline{Mode: policy.OfflineStrict}}
}

func editRole(doc *policy.Document, name statement.RoleName, change func(*policy.Role)) {
	role := doc.Roles[name]
	change(&role)
	doc.Roles[name] = role
}

func editUser(doc *policy.Document, name statement.Person, change func(*policy.PersonEntry)) {
	user := doc.People[name]
	change(&user)
	doc.People[name] = user
}

// pin makes a revision pin one host that key has enrolled.
func pin(doc *policy.Document, key statement.Key) {
	doc.Pins = map[statement.Key][]policy.Pin{key: {policy.PinOf(statement.Proof{Payload: []byte("an enrolment")})}}
}
