package hostverify

import (
	"cmp"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Permission reports whether a signer is authorised. It receives the policy as it applies to the signer, and their SSO
// login, which may be nil.
type Permission func(*policy.Document, *policy.SignIn) bool

// VerifyPerson verifies that a message was signed by the user in its header. If isAllowed is not nil, that callback
// must also accept the user.
//
// The checks are tried under each policy revision, from the revision that the message refers to up to the newest. The
// result is the policy history up to the first revision under which they pass.
func (t Trust) VerifyPerson(opened statement.Opened, isAllowed Permission) (none policy.Chain, first error) {
	head := opened.Body.Header()
	if err := broker.CheckHead(t.Chain, head); err != nil {
		return none, err
	}

	for revision := head.Policy.Revision; revision <= t.newest(); revision++ {
		then := t.withLoggedKeys(revision)
		signIn, err := broker.Identify(then, opened)
		then = then.As(signIn)
		if err == nil && (isAllowed == nil || isAllowed(then.Current(), signIn)) {
			return then, nil
		}
		first = cmp.Or(first, err, fmt.Errorf("%s was not allowed to sign this %s message", head.Person, head.Kind))
	}
	return none, first
}
