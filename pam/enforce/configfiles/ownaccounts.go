package configfiles

import (
	"maps"
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// pam/module/ownaccounts.c has the same paths.
const (
	// OwnKeysDir has the files of Plan.OwnKeyFiles.
	OwnKeysDir = "/etc/ssh/pim-ssh-own-keys"
	// directoryFile exists there if accounts that are not in /etc/passwd take only listed keys too. It names those that
	// stay as they are.
	directoryFile = ".directory"
)

// ListedKeys says which own accounts take only the keys that the policy lists.
type ListedKeys struct {
	Keys      map[statement.Account][]statement.Key // none: only a grant opens the account
	Directory bool                                  // so do all accounts that are not in /etc/passwd, without keys
	Except    []statement.Account                   // these stay as they are
}

// ForChain is For with what needs earlier revisions too: a leaver's account or a former CA key is in no later one.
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
		if person.Account != "" { // a blocker has none
			p.ListedKeys.Keys[person.Account] = person.Keys
		}
	}
	return p
}

// NoKeys is the file in OwnKeysDir of an account that takes no key.
const NoKeys = header

// WithMadeAccounts takes the keys from accounts that were made for grants. The PAM module refuses them anyway, but only
// when ssh can no longer go on to a certificate.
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

// ListedKeyAccounts returns the accounts that take only listed keys by their name, sorted.
func (p Plan) ListedKeyAccounts() []statement.Account {
	if p.ListedKeys == nil {
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(p.ListedKeys.Keys)), func(a statement.Account) bool {
		return slices.Contains(p.GrantOnly, a) || slices.Contains(p.ListedKeys.Except, a)
	})
}

// ServiceAccounts returns the accounts of a directory that stay as they are: those that the policy or host.yaml names.
func (p Plan) ServiceAccounts() []statement.Account {
	accounts := slices.Clone(p.ListedKeys.Except)
	for _, e := range p.Exempt {
		accounts = append(accounts, e.Account)
	}
	for _, k := range p.ExemptKeys {
		accounts = append(accounts, k.Account)
	}
	return sortedSet(accounts)
}

// OwnKeyFiles returns the files in OwnKeysDir by name: the authorized_keys of each of ListedKeyAccounts, and
// directoryFile. The PAM module refuses whatever else sshd accepts for an account that has a file.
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

// ListedKeySettings returns sshd's settings for ListedKeyAccounts; none if there is no such account.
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

// CertificateSettings returns sshd's settings for all accounts, if OpensOwnAccounts. Nobody can make their principals file:
// inside a Match, sshd takes "none" for a file in the account's home, and it logs /dev/null at each login.
func (p Plan) CertificateSettings() []Setting {
	return p.certificateSettings("/proc/pim-ssh-no-principals")
}

// OpensOwnAccounts reports whether sshd asks the agent about our certificates for every account. The policy does not
// list the accounts of directory people, so no Match can name them. sshd has one set of CertificateSettings for an
// account. So the administrator's own stay: ours would replace them, or mix with them so that nobody asks the agent.
func (p Plan) OpensOwnAccounts() bool { return p.OwnLogins && p.OwnCertificates == "" }

// ownAccountsBlocks must be the last of our Match blocks, because sshd takes the first value of each keyword. sshd 9.2
// ignores an AuthorizedPrincipalsCommand after an AuthorizedKeysCommand.
func (p Plan) ownAccountsBlocks() (blocks string) {
	if p.OpensOwnAccounts() {
		blocks = matchUser("*,!root,!"+string(policy.BreakglassAccount), p.CertificateSettings())
	}
	if accounts := p.ListedKeyAccounts(); len(accounts) > 0 {
		blocks += matchUser(joinAccounts(accounts), p.ListedKeySettings())
	}
	return blocks
}
