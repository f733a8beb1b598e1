package policy

import (
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// Members returns the distinct users that the names refer to, sorted. A name is a user or a group of users.
// Unknown names are ignored.
func (d *Document) Members(names []Name) []statement.Person {
	return d.FindMembers(names, len(d.People), anybody)
}

// FindMembers is like Members, but returns only the users who match, up to the given limit.
func (d *Document) FindMembers(names []Name, limit int, matches func(statement.Person) bool) []statement.Person {
	found := map[statement.Person]bool{}
	for _, name := range names {
		for _, person := range d.peopleNamed(name) {
			if len(found) >= limit {
				break
			}
			if _, known := d.People[person]; known && matches(person) {
				found[person] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// HasSecurityKey reports whether the user has a security key.
func (d *Document) HasSecurityKey(person statement.Person) bool {
	return slices.ContainsFunc(d.People[person].Keys, statement.Key.SecurityKey)
}

// peopleNamed returns the users that one name refers to. Check makes sure that no name is both a group and a user.
func (d *Document) peopleNamed(name Name) []statement.Person {
	if members, isGroup := d.Groups[GroupName(name)]; isGroup {
		return members
	}
	return []statement.Person{statement.Person(name)}
}

// Eligible reports whether the user may request the role at some time, on some host.
func (d *Document) Eligible(person statement.Person, role statement.RoleName) bool {
	_, known := d.Entry(person)
	return known && len(d.EligibilityOf(person, role)) > 0
}

// Approvers returns the distinct listed users who may approve or deny the role, sorted, fallbacks included. It returns
// nobody if the role has "approvals: none" or does not exist. The caller must exclude the requester, because users
// cannot approve their own requests.
func (d *Document) Approvers(role statement.RoleName) []statement.Person {
	return d.Members(d.Roles[role].ApproverNames())
}

// ApproverNames returns the names of all approvers, fallbacks included.
func (r Role) ApproverNames() []Name {
	var names []Name
	for _, part := range r.ReviewQuorum() {
		names = append(names, part.From...)
	}
	for _, fallback := range r.Fallback {
		names = append(names, fallback.From...)
	}
	return names
}

// Steward reports whether the user may sign the next revision.
func (d *Document) Steward(person statement.Person) bool {
	return d.hasRightsByName(person) && slices.Contains(d.Stewards.People, person)
}

// Operator reports whether the user may enrol and remove hosts now. See Document.Is and Document.MayBe.
func (d *Document) Operator(person statement.Person) bool { return d.Is(statement.Operator, person) }

// Auditor reports whether the user may read everything now. See Document.Is and Document.MayBe.
func (d *Document) Auditor(person statement.Person) bool { return d.Is(statement.Auditor, person) }

// HoldsKey reports whether the key belongs to the user: either the policy lists the key, or the user's SSO login
// vouches for it.
func (d *Document) HoldsKey(person statement.Person, key statement.Key) bool {
	entry, _ := d.Entry(person)
	return slices.Contains(entry.Keys, key)
}

// ListsKey reports whether the policy itself lists the key for the user.
func (d *Document) ListsKey(person statement.Person, key statement.Key) bool {
	return slices.Contains(d.People[person].Keys, key)
}

// KeyOwner returns the one user who holds the key.
func (d *Document) KeyOwner(key statement.Key) (statement.Person, bool) {
	if d.owners != nil {
		person, held := d.owners[key]
		return person, held
	}
	for person, entry := range d.People {
		if slices.Contains(entry.Keys, key) {
			return person, true
		}
	}
	return "", false
}

// index builds the lookup tables that speed up queries, such as who owns a key. They are never updated, so the document
// must not change afterwards.
func (d *Document) index() {
	d.indexSignIns()
	d.labels = d.LabelsByHost()
	d.adminRoles = d.findAdminRoles()
	d.owners = make(map[statement.Key]statement.Person, len(d.People))
	for person, entry := range d.People {
		for _, key := range entry.Keys {
			if other, shared := d.owners[key]; !shared || person < other {
				d.owners[key] = person
			}
		}
	}
}

// CAKeys returns the keys that may sign certificates, sorted.
func (d *Document) CAKeys() []statement.Key {
	keys := make([]statement.Key, 0, len(d.Brokers))
	for _, broker := range d.Brokers {
		keys = append(keys, broker.CA)
	}
	slices.Sort(keys)
	return keys
}

// LogKeys returns the keys that sign checkpoints of the audit log, by broker.
func (d *Document) LogKeys() map[statement.BrokerName]statement.Key {
	keys := map[statement.BrokerName]statement.Key{}
	for name, broker := range d.Brokers {
		keys[name] = broker.Log
	}
	return keys
}

// GrantOnlyAccounts returns the accounts that require a grant on a host, sorted. Those are the login and sudo target
// accounts of the roles that select the host.
func (d *Document) GrantOnlyAccounts(host statement.HostName, labels map[string]string) []statement.Account {
	found := map[statement.Account]bool{}
	for _, role := range d.Roles {
		if role.Hosts.Selects(host, labels) {
			for _, account := range role.GrantOnlyAccounts() {
				found[account] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// GrantOnlyAccounts returns the role's login and sudo target accounts, sorted. On the role's hosts, those accounts
// require a grant.
func (r Role) GrantOnlyAccounts() []statement.Account {
	accounts := slices.Clone(r.Accounts)
	for _, rule := range r.Sudo {
		accounts = append(accounts, rule.As)
	}
	slices.Sort(accounts)
	return slices.Compact(accounts)
}
