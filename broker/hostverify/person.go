package hostverify

import (
	"cmp"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Permission reports whether a signer may sign something, by a policy as it applies to their SSO token, which may be nil.
type Permission func(*policy.Document, *policy.SignIn) bool

// VerifyPerson verifies that the user whom a message names signed it, and that isAllowed holds for them, unless it is
// nil. It returns the policy history up to the first revision of which both are true, from the one that the message names.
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
