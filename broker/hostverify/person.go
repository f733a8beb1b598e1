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
	body, opened, err := broker.OpenStatement[B](t.Chain, p)
	if err != nil {
		return body, err
	}
	return body, t.checkPerson(opened, isAllowed)
}

// VerifyPersonAnyKind is VerifyPerson for a message that may be of several kinds.
func VerifyPersonAnyKind(t Trust, p statement.Proof, isAllowed Permission) (statement.Body, error) {
	opened, err := statement.Open(p)
	if err != nil {
		return nil, broker.Refuse(broker.Invalid, "statement-unsound", err)
	}
	if err := broker.CheckHead(t.Chain, opened.Body.Header()); err != nil {
		return opened.Body, err
	}
	return opened.Body, t.checkPerson(opened, isAllowed)
}

func (t Trust) checkPerson(opened statement.Opened, isAllowed Permission) (first error) {
	head := opened.Body.Header()
	for revision := head.Policy.Revision; revision <= t.newest(); revision++ {
		then := t.withLoggedKeys(revision)
		signIn, err := broker.Identify(then, opened)
		if err == nil && isAllowed(then.Current().As(signIn), head.Person, signIn) {
			return nil
		}
		first = cmp.Or(first, err, fmt.Errorf("%s was not allowed to sign this %s message", head.Person, head.Kind))
	}
	return first
}
