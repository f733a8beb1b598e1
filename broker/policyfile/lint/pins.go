package lint

import (
	"maps"

	"pim-ssh/broker/lib/lists"
	"pim-ssh/broker/policy"
	"pim-ssh/broker/statement"
)

// UnpinnedKeys returns the operator keys whose past signatures would be in doubt under the next revision, sorted. That
// happens if a key no longer belongs to an operator, or if operators now need stronger MFA.
//
// Stewards should confirm such a key's genuine messages by listing them in the policy (see policy.Pin). If they have
// already done so, the key is left out.
func UnpinnedKeys(chain policy.Chain, next *policy.Document) []statement.Key {
	// For each operator key, find the weakest MFA that any revision has allowed it to sign with, and describe it as a
	// Signer. If the next revision accepts that Signer, it accepts all of the key's past signatures.
	weakest := map[statement.Key]statement.Signer{}
	for _, span := range chain.Spans(1, policy.TopicAdmins, policy.TopicPins) {
		doc, _ := chain.At(span.Last)
		for key := range doc.Pins {
			delete(weakest, key)
		}
		for _, operator := range doc.Admins(statement.Operator) {
			for _, key := range doc.People[operator].Keys {
				s := statement.Signer{Key: key, Presence: key.SecurityKey(), Verified: doc.OperatorSecondFactor == policy.SecurityKey}
				if before, seen := weakest[key]; doc.OperatorSecondFactor.ShownBy(s) && (!seen || before.Verified) {
					weakest[key] = s
				}
			}
		}
	}

	maps.DeleteFunc(weakest, func(_ statement.Key, s statement.Signer) bool { return next.AcceptsOperator(s) })
	return lists.SortedKeys(weakest)
}
