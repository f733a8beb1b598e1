package policy

import (
	"slices"

	"pim-ssh/broker/statement"
)

// Widening asks whether a revision extends the access that roles give without approval. It may answer yes for a change
// that only tightens a condition, but never no for one that widens access.
type Widening struct {
	Old, Next   *Document
	Now         statement.Time // access that ends before this time is ignored
	Relabelled  []RelabelledHost
	Emergencies bool // whether an emergency role counts, although its approvers review each use afterwards
	Accounts    bool // whether a user's new personal account counts, to which the role's sudo rules would then apply
}

// RelabelledHost is a host whose labels differ between two revisions.
type RelabelledHost struct {
	Name      statement.HostName
	Old, Next map[string]string
}

// Widens reports whether the role can be had without approval by another user or key, on another host, at another time
// or on other terms.
func (w Widening) Widens(name statement.RoleName) bool {
	before, after := w.Old.Roles[name], w.Next.Roles[name]
	had := w.unapproved(w.Old, before)
	for who, entries := range w.unapproved(w.Next, after) {
		if !before.hasTermsOf(after) || w.hasNewCredentials(who) || !covers(had[who], entries, Eligibility.contains) {
			return true
		}
		for _, h := range w.Relabelled {
			reachedBefore := func(old, e Eligibility) bool {
				return !after.reaches(e, h.Name, h.Next) || (old.contains(e) && before.reaches(old, h.Name, h.Old))
			}
			if !covers(had[who], entries, reachedBefore) {
				return true
			}
		}
	}
	return false
}

// HasUnapproved reports whether anybody can get the role without approval under the next revision.
func (w Widening) HasUnapproved(name statement.RoleName) bool {
	return len(w.unapproved(w.Next, w.Next.Roles[name])) > 0
}

// unapproved returns when and where each user, SSO group or workload identity can get a role without approval.
func (w Widening) unapproved(doc *Document, role Role) map[Name][]Eligibility {
	entries := slices.Clone(role.Active)
	if role.Approvals.None || (role.Emergency && w.Emergencies) {
		entries = append(entries, role.Dated...)
		for _, name := range role.Eligible {
			entries = append(entries, Eligibility{Who: name})
		}
	}

	byName := map[Name][]Eligibility{}
	for _, e := range entries {
		if e.Until != 0 && e.Until <= w.Now {
			continue
		}
		e.From = max(e.From, w.Now)
		members, isGroup := doc.Groups[GroupName(e.Who)]
		if !isGroup {
			members = []statement.Person{statement.Person(e.Who)}
		}
		for _, member := range members {
			e.Who = Name(member)
			byName[e.Who] = append(byName[e.Who], e)
		}
	}
	return byName
}

// hasNewCredentials reports whether somebody else could act as a user or a workload identity under the next revision.
func (w Widening) hasNewCredentials(who Name) bool {
	user := statement.Person(who)
	if w.Accounts && w.Old.People[user].Account != w.Next.People[user].Account {
		return true
	}
	for issuer, subject := range w.Next.People[user].Subjects {
		if subject != "" && subject != w.Old.People[user].Subjects[issuer] {
			return true
		}
	}
	return !isSubset(w.Old.People[user].Keys, w.Next.People[user].Keys) || !isSame(w.Old.Machines[user], w.Next.Machines[user])
}

func (r Role) reaches(e Eligibility, host statement.HostName, labels map[string]string) bool {
	return r.Hosts.Selects(host, labels) && (e.Hosts == nil || e.Hosts.Selects(host, labels))
}

// hasTermsOf reports whether the role's next version differs only in who may request and approve it, in fewer hosts or
// stricter limits, or in settings that give nothing.
func (r Role) hasTermsOf(next Role) bool {
	if r.Hosts.Any || (len(next.Hosts.Names) > 0 && isSubset(r.Hosts.Names, next.Hosts.Names)) {
		next.Hosts = r.Hosts
	}
	next.Longest = max(next.Longest, r.Longest)
	next.ReasonLeast = min(next.ReasonLeast, r.ReasonLeast)

	for _, role := range []*Role{&r, &next} {
		role.Eligible = nil
		role.Dated = nil
		role.Active = nil
		role.Approvals = Approvals{}
		role.And = nil
		role.Fallback = nil
		role.Default = 0
		role.Pending = 0
		role.Review = nil
		role.Description = ""
	}
	return isSame(r, next)
}
