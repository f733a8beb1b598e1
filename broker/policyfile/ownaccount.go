package policyfile

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ownAccountField is the roleFields entry for a role's "own_account" key.
var ownAccountField = roleField{
	key: "own_account",
	read: func(r *reader, n *node, role *policy.Role) {
		r.parseInto(n, "own_account", &role.OwnAccount, policy.ParseOwnAccount)
	},
	write: func(s style, r policy.Role) string { return when(r.OwnAccount != "", scalar(s, r.OwnAccount)) },
	diff: func(c roleChange) {
		before := c.before.OwnAccount
		after := c.after.OwnAccount
		switch {
		case before == after:
		case after == policy.OwnAccountNone:
			c.add("%s no longer logs in to the user's own account", c.name)
		case before == policy.OwnAccountCreate:
			c.add("%s no longer creates the user's own account; accounts that it already created remain", c.name)
		default:
			c.add("%s now logs in to %s", c.name, describeOwnAccount(c.after))
		}
	},
	gives: func(r policy.Role) []string {
		if r.OwnAccount == policy.OwnAccountNone {
			return nil
		}
		return []string{"log in to " + describeOwnAccount(r)}
	},
}

func describeOwnAccount(r policy.Role) string {
	return "the user's own account" + when(r.OwnAccount == policy.OwnAccountCreate, ", which the host creates if "+
		"it does not exist")
}

func (r *reader) listedKeysOnly(n *node) *policy.ListedKeysOnly {
	only := &policy.ListedKeysOnly{}
	r.object(n, "listed_keys_only", nil,
		fieldOf("hosts", true, &only.Hosts, r.selector),
		r.listField("except", false, &only.Except, statement.ParseAccount),
	)
	return only
}

func (y *yamlText) listedKeysOnly(doc *policy.Document) {
	if only := doc.ListedKeysOnly; only != nil {
		y.line(0, "listed_keys_only: {hosts: %s%s}", signed.selector(only.Hosts),
			when(len(only.Except) > 0, ", except: "+flowList(signed, only.Except)))
	}
}

func (c *changes) listedKeysOnly() {
	before := c.old.ListedKeysOnly
	after := c.new.ListedKeysOnly
	switch {
	case after == nil && before != nil:
		c.addMarked(true, "users' own accounts accept passwords and all authorized keys again, including those of "+
			"users who have left")
		return
	case after == nil:
		return
	case before == nil:
		c.add("users' own accounts accept only keys listed in the policy on %s", after.Hosts.Describe())
		before = &policy.ListedKeysOnly{}
	case before.Hosts.Describe() != after.Hosts.Describe():
		c.addMarked(!isWithin(before.Hosts, after.Hosts), "users' own accounts accept only keys listed in the policy on %s%s",
			after.Hosts.Describe(), was(before.Hosts.Describe()))
	}

	removed, added := removedAndAdded(before.Except, after.Except)
	for _, account := range added {
		c.addMarked(c.old.ListedKeysOnly != nil, "the account %s is excepted from listed_keys_only", account)
	}
	for _, account := range removed {
		c.add("the account %s is no longer excepted from listed_keys_only", account)
	}
}

// NewlyRefused describes the SSH logins that hosts may start to refuse because of listed_keys_only, once doc becomes
// the next revision. It does not know which hosts exist, so it compares the old and new host selectors instead.
func NewlyRefused(before policy.Chain, doc *policy.Document) (lines []string) {
	only := doc.ListedKeysOnly
	old := before.Current()
	if only == nil {
		return nil
	}

	was := old.ListedKeysOnly
	isNew := was == nil || !isWithin(only.Hosts, was.Hosts)
	where := "on " + only.Hosts.Describe()
	if isNew {
		lines = append(lines, where+" each listed user's own account accepts ssh logins with the keys that the policy lists "+
			"for them, and no password or other key")
	}

	has := accountsOfPeople(doc)
	had := accountsOfPeople(old)
	var closed []statement.Account
	for _, account := range before.PeoplesAccounts() {
		wasOpen := isNew || had[account] || slices.Contains(was.Except, account)
		if wasOpen && !has[account] && !slices.Contains(only.Except, account) {
			closed = append(closed, account)
		}
	}
	if len(closed) > 0 {
		lines = append(lines, where+" no key or password works for these accounts of users who are no longer listed: "+list(closed))
	}

	if doc.HasDirectoryAccounts() && (isNew || !old.HasDirectoryAccounts()) {
		lines = append(lines, where+" every other account from a directory requires a grant; list service accounts "+
			"under except")
	}
	if isNew {
		lines = append(lines, "to see which recent logins this would refuse, run this on a host in observe mode: "+
			"pim-hostd observe")
	}
	return lines
}

func accountsOfPeople(doc *policy.Document) map[statement.Account]bool {
	accounts := map[statement.Account]bool{}
	for person := range maps.Values(doc.People) {
		accounts[person.Account] = true
	}
	delete(accounts, "") // blockers have no account
	return accounts
}
