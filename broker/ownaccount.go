package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// checkOwnAccount refuses a request for a role that opens an own account, unless the signer's key may have one. Stewards
// have tied a listed person's account to their keys, and a provider must not add another.
func checkOwnAccount(doc *policy.Document, role policy.Role, a SignedRequest) error {
	if role.OwnAccount == policy.OwnAccountNone || !a.SignedIn.ProvidersWord() {
		return nil
	}
	if _, listed := doc.People[a.Person]; listed {
		return Refuse(Denied, "own-account-unlisted-key", a.Role, a.Person, a.Signer.Key.Fingerprint())
	}
	if a.SignedIn.Account == "" {
		return Refuse(Denied, "own-account-none", a.Role, a.Person)
	}
	return nil
}

// OpensOwn reports whether the account is the holder's own, and the grant opens it.
func (g Grant) OpensOwn(account statement.Account) bool {
	return g.OwnAccount != policy.OwnAccountNone && account != "" && account == g.Account
}

// Logins returns the accounts that the grant logs in to: the role's, and then perhaps the holder's own.
func (g Grant) Logins() []statement.Account {
	if !g.OpensOwn(g.Account) {
		return g.Accounts
	}
	return append(slices.Clip(g.Accounts), g.Account)
}
