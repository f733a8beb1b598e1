package configfiles

import (
	"maps"
	"slices"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// pam/module/ownaccounts.c has the same paths.
const (
	// OwnKeysDir holds an authorized_keys file for each personal account that accepts only keys from the policy.
	// Plan.OwnKeyFiles returns their contents.
	OwnKeysDir = "/etc/ssh/pim-ssh-own-keys"
	// directoryFile exists in OwnKeysDir if accounts outside /etc/passwd are also limited to listed keys. It lists the
	// accounts that are exempt from that.
	directoryFile = ".directory"
)

// ListedKeys says which users' own accounts accept only the keys that the policy lists.
type ListedKeys struct {
	Keys map[statement.Account][]statement.Key // an account with no keys needs a grant to log in
	// If Directory is true, the restriction also covers all accounts outside /etc/passwd, such as LDAP accounts. The
	// policy lists no keys for those.
	Directory bool
	Except    []statement.Account // accounts that are not restricted
}

// ForChain is like For, but adds what only earlier revisions know: the accounts of users who have left, and former CA
// keys.
func ForChain(platform Platform, chain policy.Chain, name statement.HostName, labels map[string]string) Plan {
	doc := chain.Current()
	p := For(platform, doc, name, labels)
	p.AllCAs = chain.AllCAKeys()

	only := doc.ListedKeysOnly
	if only == nil || !only.Hosts.Selects(name, labels) {
		return p
	}

	p.ListedKeys = &ListedKeys{Keys: map[statement.Account][]statement.Key{}, Directory: doc.HasDirectoryAccounts(),
		Except: only.Except}
	for _, account := range chain.PeoplesAccounts() {
		p.ListedKeys.Keys[account] = nil
	}
	for person := range maps.Values(doc.People) {
		if person.Account != "" { // some users have no account, such as an HR system that only blocks users
			p.ListedKeys.Keys[person.Account] = person.Keys
		}
	}
	return p
}

// NoKeys is the content of an account's file in OwnKeysDir if the account accepts no key.
const NoKeys = header

// WithMadeAccounts removes the user's SSH keys from p.ListedKeys for each account that pim-ssh created, so that sshd
// rejects those keys. Such an account requires a grant, so the PAM module would refuse the keys anyway. But by then
// authentication is over, and ssh can no longer try the grant's certificate instead.
func (p Plan) WithMadeAccounts(made []statement.Account) Plan {
	if p.ListedKeys == nil {
		return p
	}
	listed := *p.ListedKeys
	listed.Keys = maps.Clone(listed.Keys)
	for _, account := range made {
		if _, isPersons := listed.Keys[account]; isPersons {
			listed.Keys[account] = nil
		}
	}
	p.ListedKeys = &listed
	return p
}

// ListedKeyAccounts returns the sorted personal accounts that accept only SSH keys from the policy (listed_keys_only).
// It does not include the directory accounts that ListedKeys.Directory covers, whose names are unknown.
func (p Plan) ListedKeyAccounts() []statement.Account {
	if p.ListedKeys == nil {
		return nil
	}
	return slices.DeleteFunc(lists.SortedKeys(p.ListedKeys.Keys), func(a statement.Account) bool {
		return slices.Contains(p.GrantOnly, a) || slices.Contains(p.ListedKeys.Except, a)
	})
}

// ServiceAccounts returns the accounts that the policy or host.yaml exempts. Even if they come from a directory such as
// LDAP, listed_keys_only does not apply to them.
func (p Plan) ServiceAccounts() []statement.Account {
	accounts := slices.Clone(p.ListedKeys.Except)
	for _, e := range p.Exempt {
		accounts = append(accounts, e.Account)
	}
	for _, k := range p.ExemptKeys {
		accounts = append(accounts, k.Account)
	}
	return lists.SortedSet(accounts)
}

// OwnKeyFiles returns the contents of the files in OwnKeysDir, by file name. There is an authorized_keys file for each
// account in ListedKeyAccounts, and possibly directoryFile. If an account has a file, the PAM module refuses its other
// keys and passwords, even if sshd has accepted them.
func (p Plan) OwnKeyFiles() map[statement.Account]string {
	files := map[statement.Account]string{}
	for _, account := range p.ListedKeyAccounts() {
		files[account] = NoKeys
		for _, key := range p.ListedKeys.Keys[account] {
			files[account] += string(key) + "\n"
		}
	}

	for _, k := range p.ExemptKeys {
		if files[k.Account] != "" {
			files[k.Account] += k.AuthorizedKey() + "\n"
		}
	}

	if p.ListedKeys != nil && p.ListedKeys.Directory {
		files[directoryFile] = header
		for _, account := range p.ServiceAccounts() {
			files[directoryFile] += string(account) + ":\n"
		}
	}
	return files
}

// ListedKeySettings returns the sshd settings that limit personal accounts to the SSH keys in the policy. It returns
// nil if no account is limited in that way.
func (p Plan) ListedKeySettings() []Setting {
	if len(p.ListedKeyAccounts()) == 0 {
		return nil
	}
	settings := []Setting{
		{"AuthorizedKeysFile", OwnKeysDir + "/%u"},
		{"AuthorizedKeysCommand", "none"},
		{"PubkeyAuthentication", "yes"},
	}
	if !p.OwnAuthMethods {
		settings = append(settings, Setting{"AuthenticationMethods", "publickey"})
	}
	return settings
}

// CertificateSettings returns the sshd settings that apply to all accounts if OpensOwnAccounts is true. The principals
// file is a path that nobody can create. The obvious values do not work: inside a Match block, sshd reads "none" as a
// file in the account's home, and /dev/null causes a log line at each login.
func (p Plan) CertificateSettings() []Setting {
	return p.certificateSettings("/proc/pim-ssh-no-principals")
}

// OpensOwnAccounts reports whether we configure sshd so that grants can log in to users' personal accounts. If so, sshd
// asks the agent about our certificates whatever the account. We cannot limit that to a list of accounts, because the
// policy does not name the accounts of SSO users.
//
// It returns false if the administrator has configured another SSH CA. For each account, sshd uses only one value of
// TrustedUserCAKeys and of the related settings. Ours would either replace the administrator's, or be mixed with them
// in such a way that the agent is never asked.
func (p Plan) OpensOwnAccounts() bool { return p.OwnLogins && p.OwnCertificates == "" }

// ownAccountsBlocks returns the Match blocks for users' own accounts. They must come after our other blocks, because
// sshd uses the first value of each keyword. Their order matters too: sshd 9.2 ignores an AuthorizedPrincipalsCommand
// after an AuthorizedKeysCommand.
func (p Plan) ownAccountsBlocks() (blocks string) {
	if p.OpensOwnAccounts() {
		blocks = matchUser("*,!root,!"+string(policy.BreakglassAccount), p.CertificateSettings())
	}
	if accounts := p.ListedKeyAccounts(); len(accounts) > 0 {
		blocks += matchUser(joinAccounts(accounts), p.ListedKeySettings())
	}
	return blocks
}
