package agent

import (
	"slices"

	"pim-ssh/broker/statement"
)

// exemptKeys returns the keys that host.yaml allows to log in to an account without a grant. A user's key is never
// exempt, even if host.yaml listed it before the policy did.
func (a *Agent) exemptKeys(account statement.Account) []statement.Key {
	if a.config.ExemptKeys == nil {
		return nil
	}
	var keys []statement.Key
	for _, k := range a.config.ExemptKeys() {
		_, owned := a.Policy().KeyOwner(k.Key)
		if k.Account == account && !owned {
			keys = append(keys, k.Key)
		}
	}
	return keys
}

// isExemptLogin reports whether sshd's SSH_AUTH_INFO_0 names one exempt key of the account and nothing else. sshd
// forces the key's command; PAM does not see it.
func (a *Agent) isExemptLogin(account statement.Account, authInfo string) bool {
	return slices.ContainsFunc(a.exemptKeys(account), func(key statement.Key) bool {
		return authInfo == "publickey "+string(key)+"\n"
	})
}
