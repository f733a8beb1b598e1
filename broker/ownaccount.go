package broker

import (
	"slices"

	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// checkOwnAccount applies two rules about personal Unix accounts to a request that was made with only an SSO login, and
// not with a key that the policy lists.
//
// A user who is in the policy cannot get a login to their personal account this way, because the stewards have reserved
// that account for the user's listed keys. And if the role needs a personal account, the requester must have one.
func checkOwnAccount(doc *policy.Document, role policy.Role, req SignedRequest) error {
	if !req.SignedIn.ProvidersWord() {
		return nil
	}
	opensOwn := role.OwnAccount != policy.OwnAccountNone
	_, userIsListed := doc.People[req.Person]
	if userIsListed && opensOwn {
		return Refuse(Denied, "own-account-unlisted-key", req.Role, req.Person, req.Signer.Key.Fingerprint())
	}
	if req.SignedIn.Account == "" && (opensOwn || role.RaisesOwnAccount()) {
		return Refuse(Denied, "own-account-none", req.Role, req.Person)
	}
	return nil
}

// OpensOwn reports whether the account is the holder's own, and the grant allows logins to it.
func (s Scope) OpensOwn(account statement.Account) bool {
	return s.OwnAccount != policy.OwnAccountNone && account != "" && account == s.Account
}

// Logins returns the Unix accounts that the holder may log in to. The role's shared accounts come first, followed by
// the holder's personal account if the role allows that.
func (s Scope) Logins() []statement.Account {
	if !s.OpensOwn(s.Account) {
		return s.Accounts
	}
	return append(slices.Clip(s.Accounts), s.Account)
}
