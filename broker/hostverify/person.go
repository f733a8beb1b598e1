package hostverify

import (
	"cmp"
	"fmt"

	"pim-ssh/broker"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// Permission reports whether a user may sign something, by a policy as it applies to their SSO token, which may be nil.
type Permission func(*policy.Document, statement.Person, *policy.SignIn) bool

// VerifyPerson verifies that the user whom a message names signed it, and that isAllowed holds for them. Both must be
// true of one revision, from the one that the message names on.
func VerifyPerson[B statement.Body](t Trust, p statement.Proof, isAllowed Permission) (B, error) {
	body, opened, first := broker.OpenStatement[B](t.Chain, p)
	if first != nil {
		return body, first
	}
	head := body.Header()
	for revision := head.Policy.Revision; revision <= t.newest(); revision++ {
		then := t.withLoggedKeys(revision)
		signIn, err := broker.Identify(then, opened)
		if err == nil && isAllowed(then.Current().As(signIn), head.Person, signIn) {
			return body, nil
		}
		first = cmp.Or(first, err, fmt.Errorf("%s was not allowed to sign this %s message", head.Person, head.Kind))
	}
	return body, first
}
