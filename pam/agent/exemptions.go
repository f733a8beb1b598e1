package agent

import (
	"fmt"
	"slices"

	"pim-ssh/broker/statement"
	"pim-ssh/pam/doctor/finding"
	"pim-ssh/pam/system"
)

// mayBeExempt reports whether an account can be exempt for sudo, or for a key without a fixed command. pim-hostd
// enforce makes the same check, but the agent must apply a new policy even before /etc has been updated.
func (a *Agent) mayBeExempt(account statement.Account) bool {
	if !a.isGrantOnly(account) {
		return !a.isPersonal(account)
	}
	host := a.ledger.Host()
	for _, role := range a.Policy().Roles {
		if role.SudoFrom == account && role.Hosts.Selects(host.Name, host.Labels) {
			return false // the role's own sudo rules would be exempt too
		}
	}
	risk := finding.Finding{ID: finding.ExemptionReachable, Where: string(account)}
	return !a.belongsToListedUser(account) && a.config.Accepts != nil && a.config.Accepts(risk)
}

// isExemptCaller reports whether a process may use sudo without a grant. If a role gives access to an exempt account,
// the exemption is only for that account's services, and a process under a grant gets an error.
func (a *Agent) isExemptCaller(account statement.Account, p *system.Peer) (bool, error) {
	if !slices.Contains(a.config.Exempt(), account) || !a.mayBeExempt(account) {
		return false, nil
	}
	if !a.isGrantOnly(account) {
		return true, nil
	}
	unit, _, err := system.GrantOfProcess(p.PID)
	if unit != "" {
		err = fmt.Errorf("the sudo rules of %s are for its services, and do not apply under a grant: "+
			"use sudo from your own account", account)
	}
	return err == nil, err
}

// exemptKeys returns the keys that host.yaml allows to log in to an account without a grant. A user's key is never
// exempt, even if host.yaml listed it before the policy did.
func (a *Agent) exemptKeys(account statement.Account) []statement.Key {
	if a.config.ExemptKeys == nil {
		return nil
	}
	var keys []statement.Key
	for _, k := range a.config.ExemptKeys() {
		_, owned := a.Policy().KeyOwner(k.Key)
		if k.Account == account && !owned && (!k.AnyCommand || a.mayBeExempt(account)) {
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
