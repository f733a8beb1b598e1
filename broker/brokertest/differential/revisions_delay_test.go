package differential

import (
	"encoding/json/v2"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"

	"pim-ssh/broker/brokertest/generate"
	"pim-ssh/broker/brokertest/model"
	"pim-ssh/broker/brokertest/seeded"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

var delayedDeployment = seeded.Shared(25, func(r *rand.Rand) *generate.Deployment {
	return generate.New(r, func(doc *policy.Document) { delayedPolicy(r, doc) })
})

// Each case makes one small change under stewards.delay, and then undoes it. So every removal is also tried as an
// addition. The seeds take the listed changes in turn, and the seeds in between change a random part of the JSON.
func TestRevisionDelayMatchesReferenceModel(t *testing.T) {
	names := slices.Sorted(maps.Keys(smallChanges))
	outcomes := seeded.Run(t, uint64(2*len(names)), func(c *seeded.Case) error {
		h := &history{Case: c, d: delayedDeployment(c).Fork(c.Rand)}
		original := h.d.Draft()
		changed := h.d.Draft()
		name := names[c.Seed/2%uint64(len(names))]
		if c.Seed%2 == 0 {
			smallChanges[name](&changed)
		} else {
			changed, name = changeAnyValue(c.Rand, changed)
		}
		var by []model.Authority
		for _, doc := range []policy.Document{changed, original} {
			next := h.d.Chain.Next(doc, doc.Expires)
			keys := h.d.Stewards(&next)
			if err := h.offer(h.d.SignPolicy(next, keys...), true); err != nil {
				return fmt.Errorf("%s (revision %d): %w", name, next.Revision, err)
			}
			if len(h.by) == len(by) {
				return nil // the stewards alone cannot make this change
			}
			by = h.by
		}
		c.Count(fmt.Sprintf("change: %s, undoing it: %s", by[0], by[1]))
		if c.Seed%2 == 0 {
			c.Count(name)
		}
		return nil
	})
	outcomes.Require(t, 10, "change: stewards, undoing it: delayed", "change: delayed, undoing it: delayed")
	outcomes.Require(t, 0, names...)
}

func inTarget(change func(*policy.Role)) func(*policy.Document) {
	return func(doc *policy.Document) { editRole(doc, "target", change) }
}

func inUser(name statement.Person, change func(*policy.PersonEntry)) func(*policy.Document) {
	return func(doc *policy.Document) { editUser(doc, name, change) }
}

// smallChanges are edits to a delayedPolicy that are close to the line between revisions that must wait and those that
// apply at once.
var smallChanges = map[string]func(*policy.Document){
	"renew":               func(d *policy.Document) { d.Expires++ },
	"remove a user":       func(d *policy.Document) { delete(d.People, "jo") },
	"remove a key":        inUser("jo", func(u *policy.PersonEntry) { u.Keys = u.Keys[:1] }),
	"replace a key":       inUser("jo", func(u *policy.PersonEntry) { u.Keys[0] = generate.Ed25519Key("jo 2").Public }),
	"remove a passkey":    inUser("jo", func(u *policy.PersonEntry) { u.Passkeys = nil }),
	"remove a subject":    inUser("jo", func(u *policy.PersonEntry) { u.Subjects["corp"] = "" }),
	"change an account":   inUser("jo", func(u *policy.PersonEntry) { u.Account = "joanna" }),
	"remove a group":      func(d *policy.Document) { delete(d.Groups, "spare") },
	"remove a member":     func(d *policy.Document) { d.Groups["spare"] = d.Groups["spare"][:1] },
	"remove a job":        func(d *policy.Document) { delete(d.Machines, "spare-job") },
	"remove a claim":      func(d *policy.Document) { delete(d.Machines["spare-job"].Claims, "b") },
	"remove an operator":  func(d *policy.Document) { d.Operators = d.Operators[:1] },
	"remove an auditor":   func(d *policy.Document) { d.Auditors = d.Auditors[:1] },
	"remove SSO auditors": func(d *policy.Document) { d.AuditorGroups = nil },
	"add a blocker":       generate.AddBlocker,
	"remove a role":       func(d *policy.Document) { delete(d.Roles, "target") },
	"remove a pool":       func(d *policy.Document) { delete(d.Pools, "app") },
	"relabel a pool":      func(d *policy.Document) { d.Pools["app"].Labels["tier"] = "db" },
	"shorten the delay":   func(d *policy.Document) { d.Stewards.Delay-- },
	"remove a steward":    func(d *policy.Document) { d.Stewards.People = d.Stewards.People[1:] },
	"remove a steward's key": func(d *policy.Document) {
		editUser(d, d.Stewards.People[0], func(u *policy.PersonEntry) {
			u.Keys = slices.DeleteFunc(u.Keys, func(k statement.Key) bool { return !k.SecurityKey() })
		})
	},
	"relabel a host": func(d *policy.Document) {
		d.HostLabels = append(d.HostLabels, policy.HostLabels{Hosts: []statement.HostName{"db9"},
			Labels: map[string]string{"tier": "spare"}})
	},
	"remove an operator and pin their hosts": func(d *policy.Document) {
		d.Operators = d.Operators[:1]
		pin(d, generate.Ed25519Key("kim").Public)
	},
	"pin a former operator's hosts": func(d *policy.Document) { pin(d, generate.Ed25519Key("jo").Public) },
	"remove a requester":            inTarget(func(r *policy.Role) { r.Eligible = r.Eligible[:1] }),
	"limit a requester": inTarget(func(r *policy.Role) {
		r.Eligible = r.Eligible[:1]
		r.Dated = append(r.Dated, policy.Eligibility{Who: "kim", Until: generate.Start})
	}),
	"remove dated eligibility": inTarget(func(r *policy.Role) { r.Dated = nil }),
	"give it to another user":  inTarget(func(r *policy.Role) { r.Dated[0].Who = "jo" }),
	"begin it later":           inTarget(func(r *policy.Role) { r.Dated[0].From++ }),
	"end it earlier":           inTarget(func(r *policy.Role) { r.Dated[0].Until-- }),
	"never end it":             inTarget(func(r *policy.Role) { r.Dated[0].Until = 0 }),
	"extend it to all hosts":   inTarget(func(r *policy.Role) { r.Dated[0].Hosts = nil }),
	"move it to another host":  inTarget(func(r *policy.Role) { r.Dated[0].Hosts.Names[1] = "web1" }),
	"remove an active user":    inTarget(func(r *policy.Role) { r.Active = nil }),
	"allow only commands": inTarget(func(r *policy.Role) {
		r.Active = nil
		r.CommandsOnly = true
	}),
	"end active earlier":          inTarget(func(r *policy.Role) { r.Active[0].Until-- }),
	"make a requester active":     inTarget(func(r *policy.Role) { r.Active[0].Who = "kim" }),
	"remove a fallback":           inTarget(func(r *policy.Role) { r.Fallback = nil }),
	"remove a fallback approver":  inTarget(func(r *policy.Role) { r.Fallback[0].From = r.Fallback[0].From[1:] }),
	"apply a fallback earlier":    inTarget(func(r *policy.Role) { r.Fallback[0].After-- }),
	"remove a reviewer":           inTarget(func(r *policy.Role) { r.Review.By = r.Review.By[:1] }),
	"remove the review":           inTarget(func(r *policy.Role) { r.Review = nil }),
	"remove a part of the quorum": inTarget(func(r *policy.Role) { r.And = nil }),
	"require more approvals":      inTarget(func(r *policy.Role) { r.Approvals.Count++ }),
	"remove an approver from one part": inTarget(func(r *policy.Role) {
		r.Approvals.From = r.Approvals.From[:1]
	}),
	"remove an approver from both parts": inTarget(func(r *policy.Role) {
		r.Approvals.From = r.Approvals.From[:1]
		r.And[0].From = r.And[0].From[1:]
	}),
}

// A directory user could take the account of a user who is removed, if some role opens directory users' own accounts.
func TestRevisionThatRemovesAUserIsDelayedAsInReferenceModel(t *testing.T) {
	outcomes := seeded.Run(t, 12, func(c *seeded.Case) error {
		h := &history{Case: c, d: delayedDeployment(c).Fork(c.Rand)}
		doc := h.d.Draft()
		role := doc.Roles["target"]
		switch group := policy.Name("corp:dev"); c.Seed % 3 {
		case 0:
			role.Eligible = append(role.Eligible, group)
		case 1:
			role.Dated[0].Who = group
		default:
			role.Active[0].Who = group
			role.Trusts = []statement.IssuerName{"corp"}
		}
		if c.Seed%2 == 0 {
			role.OwnAccount = generate.Pick(c.Rand, policy.OwnAccountOpen, policy.OwnAccountCreate)
		}
		doc.Roles = map[statement.RoleName]policy.Role{"target": role}
		h.d.Revise(doc)
		doc = h.d.Draft()
		delete(doc.People, "jo")
		return h.offer(h.d.SignPolicy(doc, h.d.Stewards(&doc)...), true)
	})
	outcomes.Require(t, 30, "accepted: stewards", "accepted: delayed")
}

// changeAnyValue removes or changes one value in the JSON of a document so that the document stays valid. It also
// returns a description of the change. It needs no list of fields, so it covers fields that are added later.
func changeAnyValue(r *rand.Rand, doc policy.Document) (policy.Document, string) {
	payload, err := json.Marshal(doc)
	for err == nil {
		var tree map[string]any
		if err = json.Unmarshal(payload, &tree); err != nil {
			break
		}
		field := "roles"
		if generate.Chance(r, 50) {
			field = generate.Pick(r, slices.Sorted(maps.Keys(tree))...)
		}
		value, path := changeValue(r, tree[field])
		tree[field] = value
		if slices.Contains([]string{"v", "revision"}, field) {
			continue
		}
		var changed policy.Document
		if text, err := json.Marshal(tree); err == nil && json.Unmarshal(text, &changed) == nil {
			changed = changed.Sorted()
			if changed.Check() == nil {
				return changed, field + path
			}
		}
	}
	panic(err)
}

// changeValue returns a JSON value with one change, and the path of that change.
func changeValue(r *rand.Rand, value any) (any, string) {
	switch v := value.(type) {
	case map[string]any:
		if name := generate.Pick(r, slices.Sorted(maps.Keys(v))...); name != "" && generate.Chance(r, 85) {
			inner, path := changeValue(r, v[name])
			v[name] = inner
			return v, "." + name + path
		}
	case []any:
		if i := r.IntN(max(len(v), 1)); len(v) > 0 && generate.Chance(r, 50) {
			return slices.Delete(v, i, i+1), " without item " + strconv.Itoa(i)
		} else if len(v) > 0 {
			inner, path := changeValue(r, v[i])
			v[i] = inner
			return v, "." + strconv.Itoa(i) + path
		}
	case float64:
		return v + generate.Pick(r, -1.0, 1.0), " changed by 1"
	case bool:
		return !v, " negated"
	case string:
		if generate.Chance(r, 50) {
			return v + "x", " changed"
		}
	}
	return nil, " removed"
}
