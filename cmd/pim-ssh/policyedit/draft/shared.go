package draft

import (
	"cmp"
	"slices"
	"strings"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/lib/text"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/policyfile"
	"pim-ssh/broker/protocol/hostprivileges"
	"pim-ssh/broker/statement"
)

// imageAccount matches the default accounts of cloud and distribution images, which several users often share.
var imageAccount = text.LazyRegexp(
	`^(admin|debian|ubuntu|ec2-user|azureuser|vagrant|centos|rocky|almalinux|fedora|cloud-user|opc|core)$`)

// userOf returns the user name in a key's comment, such as alice for alice@laptop.
func userOf(line hostprivileges.Key) string {
	user, _, _ := strings.Cut(line.Comment, "@")
	return user
}

// usersOf returns the distinct user names in the comments of an account's usable keys. Each key without a comment
// counts as a separate user.
func usersOf(a hostprivileges.Account) []string {
	var users []string
	for _, line := range a.Keys {
		if _, err := usableKey(a, line); err == nil {
			users = append(users, cmp.Or(userOf(line), line.Key))
		}
	}
	return lists.SortedSet(users)
}

// findSharedByKeys marks an account as shared if it seems to accept the keys of two different users. For example, the
// account ops accepts one key that also opens the account alice, and another that also opens the account bob. If alice
// and bob have no key in common, they count as different users, so ops is shared.
func (d *Draft) findSharedByKeys(hosts []hostprivileges.Host) {
	opens := map[string][]string{} // maps each key to the accounts that accept it
	keys := map[string][]string{}  // maps each account to its keys
	for _, host := range hosts {
		for _, a := range host.Accounts {
			for _, line := range a.Keys {
				if !d.isService(a) && !slices.Contains(opens[line.Key], a.Name) {
					opens[line.Key] = append(opens[line.Key], a.Name)
					keys[a.Name] = append(keys[a.Name], line.Key)
				}
			}
		}
	}

	for account := range keys {
		var others []string
		for _, key := range keys[account] {
			others = append(others, opens[key]...)
		}
		others = lists.SortedSet(others)

		isApart := func(one string) bool {
			return slices.ContainsFunc(others, func(other string) bool {
				return !slices.ContainsFunc(keys[one], func(key string) bool { return slices.Contains(opens[key], other) })
			})
		}
		d.sharedByKeys[account] = slices.ContainsFunc(others, isApart)
	}
}

// teamAccounts returns the shared accounts that a team probably uses. One kind is a machine image's default account,
// such as ubuntu, if it has sudo. The other kind may run any command, and has the keys of several users.
func (d *Draft) teamAccounts(hosts []hostprivileges.Host) map[string]bool {
	teams := map[string]bool{}
	users := map[string][]string{}
	for _, host := range hosts {
		for _, a := range host.Accounts {
			if d.mayRunAnything(host.Host, a.Name) {
				users[a.Name] = lists.SortedSet(append(users[a.Name], usersOf(a)...))
			}
			ofImage := imageAccount().MatchString(a.Name) && len(d.allowed[host.Host][a.Name]) > 0
			teams[a.Name] = teams[a.Name] || (d.isService(a) && (ofImage || len(users[a.Name]) > 1))
		}
	}
	return teams
}

// findTeams creates users from the keys of accounts that a team shares, such as ubuntu. Without these users, the draft
// would treat the account as a service, and give it a role that needs no approval.
//
// Each key that has no owner yet becomes a separate user. If two keys were given to one user, each key could gain
// access to hosts that only the other key opens today.
func (d *Draft) findTeams(hosts []hostprivileges.Host) {
	teams := d.teamAccounts(hosts)
	for _, host := range hosts {
		for _, a := range host.Accounts {
			for _, line := range a.Keys {
				key, err := usableKey(a, line)
				if !teams[a.Name] || d.isPersonal(a.Name) || err != nil || d.owners[key] != nil {
					continue
				}

				name := freeName(cmp.Or(userOf(line), a.Name), func(name string) bool {
					return d.accounts[name] || d.accountOf(name) != ""
				})
				h := &holder{name: statement.Person(name), account: name, guessed: true,
					keys: map[statement.Key]string{key: placeOf(host.Host, line)}}
				d.holders[name] = h
				d.owners[key] = h
				d.note(host.Host, "%s is a shared account, and its key %q became the user %s: correct the name, and "+
					"merge users who are the same person",
					a.Name, line.Comment, name)
			}
		}
	}
}

// findLogins records which users can log in to each shared account of a host.
func (d *Draft) findLogins(host hostprivileges.Host) {
	d.loginPeople[host.Host] = map[string][]string{}
	for _, a := range host.Accounts {
		if !d.isService(a) || d.isPersonal(a.Name) {
			continue
		}
		if d.sharedByKeys[a.Name] {
			d.note(host.Host, "%s has the keys of several accounts, so the draft treats it as shared; if it belongs "+
				"to one user, use --user %[1]s", a.Name)
		}

		for _, line := range a.Keys {
			if person := d.personWith(a, line); person != "" {
				d.loginPeople[host.Host][a.Name] = append(d.loginPeople[host.Host][a.Name], person)
				d.shared[a.Name] = true
			}
		}
	}
}

// personWith returns the user to whom a line of authorized_keys gives unrestricted access to an account, or "".
func (d *Draft) personWith(a hostprivileges.Account, line hostprivileges.Key) string {
	key, err := usableKey(a, line)
	if err != nil || len(line.Limits) > 0 || d.owners[key] == nil || d.owners[key].service {
		return ""
	}
	return string(d.owners[key].name)
}

// addLoginRole adds a role that lets users log in to a shared account and use its sudo rules.
func (d *Draft) addLoginRole(host string, a hostprivileges.Account, allowed []allowance) {
	account := statement.Account(a.Name)
	gives := policy.Role{Accounts: []statement.Account{account}, Sudo: d.sudoRules(host, allowed)}
	if gives.Sudo != nil {
		gives.SudoFrom = account
	}
	d.addRole(host, role{name: "login-" + a.Name, root: a.UID == 0 || slices.ContainsFunc(gives.Sudo, policy.IsFullRoot), source: a.Keys[0].File,
		gives: policyfile.RoleLines(gives), people: d.loginPeople[host][a.Name]})
}
