package lint

import (
	"maps"
	"slices"
	"strings"

	"pim-ssh/broker/statement"
)

// RefusedBySSH reports whether ssh refuses an account on its command line. Since OpenSSH 9.6, and in older ones that
// distributions patched, it refuses the shell's special characters there. Of those an account can have only the
// apostrophe. Such an account stays valid, because signed policies have it and a User line in ssh_config still works.
func RefusedBySSH(account statement.Account) bool { return strings.Contains(string(account), "'") }

// logins warns of login accounts whose names ssh refuses. Accounts that are only sudo targets are not affected.
func (l *linter) logins() {
	check := func(account statement.Account, path ...string) {
		if RefusedBySSH(account) {
			l.warn(path, `ssh refuses the ' in %s on its command line: use a name without it, or add User "%[1]s" to each user's ssh_config`, account)
		}
	}
	for _, person := range slices.Sorted(maps.Keys(l.doc.People)) {
		check(l.doc.People[person].Account, "people", string(person), "account")
	}
	for _, name := range slices.Sorted(maps.Keys(l.doc.Roles)) {
		for _, account := range l.doc.Roles[name].Accounts {
			check(account, "roles", string(name), "accounts", string(account))
		}
	}
}
