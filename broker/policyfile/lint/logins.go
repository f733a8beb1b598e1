package lint

import (
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/statement"
)

// RefusedBySSH reports whether ssh refuses an account name on its command line. OpenSSH 9.6 and patched older versions
// refuse shell metacharacters there. The apostrophe is the only such character that an account name can contain. The
// account stays valid, because signed policies already contain such names and a User line in ssh_config still works.
func RefusedBySSH(account statement.Account) bool { return strings.Contains(string(account), "'") }

// logins warns of login accounts whose names ssh refuses. Accounts that are only sudo targets are not affected.
func (l *linter) logins() {
	check := func(account statement.Account, path ...string) {
		if RefusedBySSH(account) {
			l.warn(path, `ssh refuses the ' in %s on its command line: use a name without it, or add User "%[1]s" to each user's ssh_config`, account)
		}
	}
	for _, person := range lists.SortedKeys(l.doc.People) {
		check(l.doc.People[person].Account, "people", string(person), "account")
	}
	for _, name := range lists.SortedKeys(l.doc.Roles) {
		for _, account := range l.doc.Roles[name].Accounts {
			check(account, "roles", string(name), "accounts", string(account))
		}
	}
}
