package generate

import (
	"fmt"
	"math/rand/v2"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// CombineSettings can be passed to New to make certain combinations of policy settings more likely. Some Flaws apply
// only with those combinations, which would rarely or never occur if each setting were chosen independently.
func CombineSettings(r *rand.Rand, doc *policy.Document) {
	for _, name := range []statement.IssuerName{"corp", "partner"} {
		if issuer := doc.Issuers[name]; Chance(r, 22) {
			issuer.SecondFactor = nil
			doc.Issuers[name] = issuer
		}
	}

	edit := func(name statement.RoleName, percent int, change func(*policy.Role)) {
		if role := doc.Roles[name]; Chance(r, percent) {
			change(&role)
			doc.Roles[name] = role
		}
	}
	for _, name := range []statement.RoleName{"listed-approval", "no-approval", "emergency"} {
		edit(name, 50, func(role *policy.Role) {
			role.Factors.Ask = policy.SignInFactor
			role.Factors.Fresh = 2 * step
		})
	}
	edit("sso-approver", 40, func(role *policy.Role) {
		role.Factors.Approve = policy.SignInFactor
		role.Factors.Fresh = 2 * step
	})
	edit("quorum-parts", 85, func(role *policy.Role) {
		if len(role.And) == 0 {
			return
		}
		if users := onlyInFirstPart(doc, *role); len(users) > 0 {
			role.Fallback = []policy.Fallback{{After: step, From: []policy.Name{policy.Name(Pick(r, users...))}}}
		}
	})

	fitRoles(doc)
}

// RemoveAndRestore adds two revisions. The first removes some users, keys, members of groups and roles, and perhaps a
// group, a CI job or a pool. The second lists all of them again as they were.
func (d *Deployment) RemoveAndRestore() {
	r := d.Rand
	before := d.Draft()
	var err error
	for range 100 {
		doc := d.Draft()
		if Chance(r, 50) {
			delete(doc.Groups, "on-call")
		}
		if Chance(r, 30) {
			delete(doc.Machines, "deploy-job")
		}
		if Chance(r, 30) {
			delete(doc.Pools, Pick(r, sortedKeys(doc.Pools)...))
		}
		for _, name := range some(r, r.IntN(4), sortedKeys(doc.Roles)...) {
			delete(doc.Roles, name)
		}

		for _, name := range some(r, 3, sortedKeys(doc.People)...) {
			user := doc.People[name]
			user.Keys = some(r, 1, user.Keys...)
			user.Passkeys = nil
			doc.People[name] = user
		}
		group := Pick(r, sortedKeys(doc.Groups)...)
		doc.Groups[group] = without(doc.Groups[group], Pick(r, doc.Groups[group]...))
		for range 1 + r.IntN(2) {
			removeUser(r, &doc)
		}

		doc = doc.Sorted()
		if err = doc.Check(); err == nil && d.Stewards(&doc) != nil && stewardKeys(r, &doc, &before) != nil {
			d.Revise(doc)
			d.Revise(d.Chain.Next(before, before.Expires))
			return
		}
	}
	panic(fmt.Sprintf("no removals give a valid policy: %v", err))
}
