package configfiles

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// ExemptKeysDir holds the keys that may log in without a grant, in one authorized_keys file per account.
// Plan.ExemptKeyFiles returns their contents.
const ExemptKeysDir = "/etc/ssh/pim-ssh-exempt"

// ExemptKeyFiles returns the authorized_keys of each grant-only account that has exempt keys. Other accounts keep their
// own files.
func (p Plan) ExemptKeyFiles() map[statement.Account]string {
	files := map[statement.Account]string{}
	for _, k := range p.ExemptKeys {
		if !slices.Contains(p.GrantOnly, k.Account) {
			continue
		}
		if files[k.Account] == "" {
			files[k.Account] = header
		}
		files[k.Account] += k.AuthorizedKey() + "\n"
	}
	return files
}

// authorizedKeysFile returns sshd's AuthorizedKeysFile for grant-only accounts.
func (p Plan) authorizedKeysFile() string {
	if len(p.ExemptKeyFiles()) == 0 {
		return "none"
	}
	return ExemptKeysDir + "/%u"
}

// exemptsAnyCommand reports whether host.yaml lets some key log in to a grant-only account without a grant, and run any
// command there.
func (p Plan) exemptsAnyCommand() bool {
	return slices.ContainsFunc(p.ExemptKeys, func(k policy.ExemptKey) bool {
		return k.AnyCommand && slices.Contains(p.GrantOnly, k.Account)
	})
}
