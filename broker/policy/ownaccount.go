package policy

import (
	"fmt"
	"maps"
	"slices"

	"pim-ssh/broker/statement"
)

// OwnAccount says whether a role's grant lets its holder log in to their personal account.
type OwnAccount string

// The values of OwnAccount. By default a grant allows logins only to the role's accounts.
const (
	OwnAccountNone   OwnAccount = ""
	OwnAccountOpen   OwnAccount = "open"
	OwnAccountCreate OwnAccount = "create" // like "open", but hosts create a missing account
)

// ParseOwnAccount reads a role's own_account.
func ParseOwnAccount(s string) (OwnAccount, error) {
	if o := OwnAccount(s); o == OwnAccountOpen || o == OwnAccountCreate {
		return o, nil
	}
	return "", fmt.Errorf("invalid own_account %.40q: must be %s or %s", s, OwnAccountOpen, OwnAccountCreate)
}

// HasLogins reports whether the role allows any SSH login, to either a shared account or the holder's personal account.
func (r Role) HasLogins() bool { return len(r.Accounts) > 0 || r.OwnAccount != OwnAccountNone }

func (c *checker) checkRoleOwnAccount(path []string, role Role) {
	if role.OwnAccount == OwnAccountNone {
		return
	}
	if _, err := ParseOwnAccount(string(role.OwnAccount)); err != nil {
		c.report(path, "%v", err)
	}
	for _, name := range slices.Compact(sorted(role.AskerNames())) {
		_, isMachine := c.doc.Machines[statement.Person(name)]
		issuer, inDirectory := name.Issuer()
		if inDirectory && c.doc.Issuers[issuer].Account == "" {
			c.report(path, "members of %s have no own account: set account for %s under issuers", name, issuer)
		} else if isMachine {
			c.report(path, "%s is a workload identity and has no own account: give it a separate role", name)
		}
	}
}

// ListedKeysOnly restricts SSH logins to personal accounts on the selected hosts. A login then needs either a grant, or
// a key that the policy lists for the account's owner.
//
// It applies to every account that the policy has ever given to a user (Chain.PeoplesAccounts). If SSO users can have
// personal accounts (Document.HasDirectoryAccounts), it also applies to the accounts that a host gets from a directory
// service.
type ListedKeysOnly struct {
	Hosts  Selector            `json:"hosts"`
	Except []statement.Account `json:"except,omitempty"` // accounts that are exempt from the restriction
}

func (c *checker) checkListedKeysOnly() {
	only := c.doc.ListedKeysOnly
	path := at("listed_keys_only")
	if only == nil {
		return
	}
	c.checkVersion(path, 5)
	c.checkSelector(below(path, "hosts"), only.Hosts)
	c.checkSet(below(path, "except"), only.Except)
	for _, account := range only.Except {
		c.checkAccountName(below(path, "except", string(account)), account)
	}
}

// HasDirectoryAccounts reports whether SSO users whom the policy does not list can have personal Unix accounts.
func (d *Document) HasDirectoryAccounts() bool {
	for _, issuer := range d.Issuers {
		if issuer.Account != "" {
			return true
		}
	}
	return false
}

// PeoplesAccounts returns each account that some revision has given to a listed user, sorted.
func (c Chain) PeoplesAccounts() []statement.Account {
	return slices.Sorted(maps.Keys(c.lastOwners[statement.Account]("account")))
}

// ListedSince returns the revision that most recently added a user to the policy, or 0 if the user is not in the
// current policy. If the name was removed and later added again, the earlier period is ignored, because the name may
// then have belonged to someone else.
func (c Chain) ListedSince(person statement.Person) (revision uint64) {
	if _, isListed := c.Current().People[person]; !isListed {
		return 0
	}
	for changed, detail := range c.changes(0, TopicUser(person)) {
		if detail == "new" {
			revision = changed
		}
	}
	return revision
}

// RaisesOwnAccount reports whether the role gives sudo or groups to the holder's own account.
func (r Role) RaisesOwnAccount() bool {
	sudoFromOwnAccount := len(r.Sudo) > 0 && r.SudoFrom == ""
	return len(r.Groups) > 0 || sudoFromOwnAccount
}
